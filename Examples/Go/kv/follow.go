package kv

import (
	"context"
	"net/url"
	"reflect"
	"time"
)

// A short wait limits how long a hung node goes unnoticed.
const wait, waitTimeout = 10 * time.Second, 25 * time.Second

// Follow calls changed with the keys and values under a prefix, and again after they have changed, until the context
// ends. It may skip states, and only each page of a state is from one moment. After an error, it calls failed and
// continues. Both callbacks run on the caller's goroutine.
func (c *Client) Follow(ctx context.Context, prefix string, changed func(map[string]string), failed func(error)) {
	var last []request
	for ctx.Err() == nil {
		round, cancel := context.WithTimeout(ctx, time.Minute)
		values, pages, err := c.list(round, prefix)
		cancel()
		if err == nil {
			if !reflect.DeepEqual(pages, last) {
				changed(values)
			}
			last, err = pages, c.awaitAny(ctx, pages)
		}
		if err != nil && ctx.Err() == nil {
			failed(err)
			sleep(ctx, time.Second)
		}
	}
}

// list also returns a waiting read for each page.
func (c *Client) list(ctx context.Context, prefix string) (values map[string]string, pages []request, err error) {
	values = map[string]string{}
	for cursor := ""; ; {
		r := request{method: "GET", path: "/keys", query: url.Values{"prefix": {prefix}, "values": {"true"}, "limit": {"1000"}}}
		if cursor != "" {
			r.query.Set("cursor", cursor)
		}
		var page struct {
			Keys []Entry
			Next string `json:"next_cursor"`
		}
		res, err := c.do(ctx, r, &page)
		if err != nil {
			return nil, nil, err
		}
		for _, entry := range page.Keys {
			values[entry.Key] = entry.Value
		}
		pages = append(pages, waiting(r, res.etag))
		if cursor = page.Next; cursor == "" {
			return values, pages, nil
		}
	}
}

func waiting(read request, etag string) request {
	read.query.Set("wait", wait.String())
	read.header, read.timeout = map[string]string{"If-None-Match": etag}, waitTimeout
	return read
}

// awaitAny returns when one of the waiting reads has a different result, or its time is over.
func (c *Client) awaitAny(ctx context.Context, reads []request) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	results := make(chan error, len(reads))
	for _, read := range reads {
		go func(read request) {
			_, err := c.do(ctx, read, &struct{}{})
			results <- ignoreNotFound(err)
		}(read)
	}
	return <-results
}
