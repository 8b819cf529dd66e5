// Runs the client of Examples/Go with one command for each line of input: driver TIMEOUT_SECONDS URL...
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"example.com/worker/kv"
)

type driver struct {
	store   *kv.Client
	timeout time.Duration
	view    atomic.Value
	lock    *kv.Lock
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func seconds(text string) time.Duration {
	return time.Duration(must(strconv.ParseFloat(text, 64)) * float64(time.Second))
}

func condition(words []string) string { return append(words, kv.Always)[0] }

func (d *driver) run(command string, words []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d.timeout)
	defer cancel()
	switch command {
	case "read":
		entry, err := d.store.Get(ctx, words[0])
		if entry.Version == "" {
			return "absent", err
		}
		return "ok " + entry.Version + " " + entry.Value, err
	case "write":
		version, err := d.store.Put(ctx, words[0], words[1], condition(words[2:]))
		return "ok " + version, err
	case "remove":
		return "ok", d.store.Delete(ctx, words[0], condition(words[1:]))
	case "add":
		marker := fmt.Sprintf("added/{%s}/%d.%d", words[0], os.Getpid(), time.Now().UnixNano())
		counter, isRepeat, err := d.store.Add(ctx, words[0], must(strconv.ParseInt(words[1], 10, 64)), marker)
		if isRepeat {
			// The checker needs the sum right after the increment. It still notices one that was applied twice.
			return "unknown: an earlier attempt was applied", nil
		}
		return "ok " + counter.Version + " " + counter.Value, err
	case "view":
		changed := func(values map[string]string) { d.view.Store(values) }
		go d.store.Follow(context.Background(), words[0], changed, func(err error) { log.Print(err) })
		return "done", nil
	case "state":
		state, err := json.Marshal(map[string]any{"view": d.view.Load()})
		return string(state), err
	}
	return d.runLock(command, words)
}

func (d *driver) runLock(command string, words []string) (result string, err error) {
	switch command {
	case "lock":
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if d.lock, err = d.store.Lock(ctx, words[0], "go", seconds(words[1])); err != nil {
			return "failed: " + err.Error(), nil
		}
		return "ok " + d.lock.Token, nil
	case "hold":
		select {
		case <-time.After(seconds(words[0])):
		case <-d.lock.Context.Done():
		}
		return map[bool]string{true: "held", false: "lost"}[d.lock.Held()], nil
	case "unlock":
		result = map[bool]string{true: "ok", false: "lost"}[d.lock.Held()]
		if err := d.lock.Release(); err != nil {
			log.Print("cannot release the lock: ", err)
		}
		return result, nil
	}
	panic("unknown command " + command)
}

func main() {
	d := &driver{store: kv.New(os.Getenv("KV_TOKEN"), os.Args[2], os.Args[3:]...), timeout: seconds(os.Args[1])}
	d.view.Store(map[string]string{})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		result, err := d.run(words[0], words[1:])
		var problem *kv.Problem
		switch {
		case errors.Is(err, kv.ErrUnknown):
			result = "unknown: " + err.Error()
		case errors.As(err, &problem) && problem.Status == 412:
			result = strings.TrimSpace("condition_failed " + strings.TrimSuffix(strings.Trim(problem.ETag, `"`), "-json"))
		case err != nil:
			result = "failed: " + err.Error()
		}
		fmt.Println(strings.ReplaceAll(result, "\n", " "))
	}
}
