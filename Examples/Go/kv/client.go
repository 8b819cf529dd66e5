// Package kv is a client that follows docs/writing-a-client.md, with the standard library alone.
//
// Every call retries until its context ends, so give the context a deadline.
package kv

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// attemptTimeout exceeds the server's own 5 s, so that its definite response arrives first.
const attemptTimeout = 6 * time.Second

// ErrUnknown matches the error of a write that may take effect now, later or never. After any other error, the write
// was not applied.
var ErrUnknown = errors.New("the outcome is unknown")

// Problem is an error response of the store.
type Problem struct {
	Status                int
	Code, Detail, Outcome string
	// ETag identifies the current version after a failed condition.
	ETag       string `json:"-"`
	retryAfter time.Duration
}

func (p *Problem) Error() string { return p.Code + ": " + p.Detail }

// Client is safe for concurrent use.
type Client struct {
	urls    []string
	token   string
	current atomic.Uint32
	http    http.Client
}

// New takes an access token, which may be empty, and the URLs of a cluster's nodes, such as http://127.0.0.1:8001.
func New(token, first string, others ...string) *Client {
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{urls: append([]string{first}, others...), token: token, http: http.Client{CheckRedirect: noRedirects}}
}

type request struct {
	method, path string
	query        url.Values
	header       map[string]string
	body         []byte
	// repeatable marks a write that is safe to send again after an unknown outcome.
	repeatable bool
	// timeout limits each attempt. The default is attemptTimeout.
	timeout time.Duration
}

type response struct {
	etag string
	// sent is when the successful attempt began.
	sent time.Time
}

// do retries a request as far as that is safe, and decodes the response into result.
func (c *Client) do(ctx context.Context, r request, result any) (response, error) {
	isUnknown := false
	for pause := 50 * time.Millisecond; ; {
		node := c.current.Load()
		res, wasSent, err := c.attempt(ctx, c.urls[node], r, result)
		if err == nil {
			return res, nil
		}
		problem := &Problem{}
		errors.As(err, &problem)
		isRejected := problem.Status/100 == 4
		if wasSent && r.method != "GET" && !isRejected && problem.Outcome != "not_applied" {
			isUnknown = true
		}
		isFinal := problem.Status == 507 || isRejected && problem.Status != 408 && problem.Status != 429
		if !isFinal && ctx.Err() != context.Canceled {
			c.current.CompareAndSwap(node, (node+1)%uint32(len(c.urls)))
		}
		// Retry-After applies to one node, so the others are tried before that long a pause.
		if problem.retryAfter > pause && int(node) == len(c.urls)-1 {
			pause = problem.retryAfter
		}
		if isFinal || isUnknown && !r.repeatable || !sleep(ctx, pause+time.Duration(rand.Int63n(int64(pause)))/2) {
			if isUnknown {
				err = fmt.Errorf("%w: %v", ErrUnknown, err)
			}
			return res, err
		}
		if pause *= 2; pause > 400*time.Millisecond {
			pause = 400 * time.Millisecond
		}
	}
}

func (c *Client) attempt(ctx context.Context, node string, r request, result any) (response, bool, error) {
	if r.timeout == 0 {
		r.timeout = attemptTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	// Only a request that never had a connection is certain not to have been sent.
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	target := strings.TrimSuffix(node, "/") + r.path + "?" + r.query.Encode()
	out, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, trace), r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return response{}, false, err
	}
	for name, value := range r.header {
		out.Header.Set(name, value)
	}
	if c.token != "" {
		out.Header.Set("Authorization", "Bearer "+c.token)
	}
	sent := time.Now()
	in, err := c.http.Do(out)
	if err != nil {
		return response{}, connected.Load(), err
	}
	defer in.Body.Close()
	return response{in.Header.Get("ETag"), sent}, true, decode(in, result)
}

func decode(in *http.Response, result any) error {
	body, err := io.ReadAll(in.Body)
	if err != nil || in.StatusCode == 204 || in.StatusCode == 304 {
		return err
	}
	switch kind, _, _ := strings.Cut(in.Header.Get("Content-Type"), ";"); {
	case kind == "application/json" && in.StatusCode/100 == 2:
		return json.Unmarshal(body, result)
	case kind == "application/problem+json":
		problem := &Problem{ETag: in.Header.Get("ETag")}
		if seconds, err := strconv.Atoi(in.Header.Get("Retry-After")); err == nil {
			problem.retryAfter = time.Duration(seconds) * time.Second
		}
		if err := json.Unmarshal(body, problem); err != nil {
			return err
		}
		return problem
	}
	return fmt.Errorf("the response %q is not from the store", in.Status)
}

// sleep returns false if the context has ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
