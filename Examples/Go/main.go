// A worker that waits for the lock "worker/leader". As the leader, it prints the keys under "flags/" whenever they
// change, and counts those changes in "{worker}changes". Start several, and stop the leader:
//
//	KV_URL=http://127.0.0.1:8001,http://127.0.0.1:8002,http://127.0.0.1:8003 go run .
//
// With security, also set KV_TOKEN, and SSL_CERT_FILE to the cluster's ca.crt.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"example.com/worker/kv"
)

func main() {
	urls := strings.Split(os.Getenv("KV_URL"), ",")
	for _, url := range urls {
		if !strings.HasPrefix(url, "http://") && !strings.HasPrefix(url, "https://") {
			log.Fatal("set KV_URL to the nodes' URLs, such as http://127.0.0.1:8001,http://127.0.0.1:8002")
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := lead(ctx, kv.New(os.Getenv("KV_TOKEN"), urls[0], urls[1:]...)); err != nil {
		log.Fatal(err)
	}
}

func lead(ctx context.Context, store *kv.Client) error {
	lock, err := store.Lock(ctx, "worker/leader", fmt.Sprint("process ", os.Getpid()), 15*time.Second)
	if err != nil {
		return err
	}
	fmt.Println("leading with token", lock.FixedWidthToken())
	work, stop := context.WithCancel(lock.Context)
	defer stop()
	go func() {
		<-ctx.Done()
		stop()
	}()
	number := 0
	store.Follow(work, "flags/", func(flags map[string]string) {
		number++
		count, _, err := store.Add(work, "{worker}changes", 1, fmt.Sprintf("{worker}counted/%s/%d", lock.Token, number))
		if err != nil {
			log.Print("cannot count the change: ", err)
		}
		fmt.Println("change", count.Value, flags)
	}, func(err error) { log.Print("the flags may be stale: ", err) })
	if !lock.Held() {
		return errors.New("lost the lock")
	}
	return lock.Release()
}
