package kv

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"time"
)

// Entry is a key with its value. The version is empty if the key is absent.
type Entry struct{ Key, Value, Version string }

// UnmarshalJSON decodes a value that the store sent as base64, because it is not text.
func (e *Entry) UnmarshalJSON(data []byte) error {
	var fields struct{ Key, Value, Version, Encoding string }
	err := json.Unmarshal(data, &fields)
	*e = Entry{fields.Key, fields.Value, fields.Version}
	if err == nil && fields.Encoding == "base64" {
		var value []byte
		value, err = base64.StdEncoding.DecodeString(fields.Value)
		e.Value = string(value)
	}
	return err
}

// The conditions of a write, apart from a version that the key must have. A failed one is a Problem with status 412.
const (
	Always   = "always"
	IfAbsent = "absent"
)

func keyRequest(method, key, condition string) request {
	r := request{method: method, path: "/kv/", query: url.Values{"key": {key}}, header: map[string]string{}}
	if condition == IfAbsent {
		r.header["If-None-Match"] = "*"
	} else if condition != Always {
		r.header["If-Match"] = `"` + condition + `"`
	}
	return r
}

func ignoreNotFound(err error) error {
	if problem := (&Problem{}); errors.As(err, &problem) && problem.Code == "not_found" {
		return nil
	}
	return err
}

// Get is a linearizable read.
func (c *Client) Get(ctx context.Context, key string) (entry Entry, err error) {
	_, err = c.do(ctx, keyRequest("GET", key, Always), &entry)
	return entry, ignoreNotFound(err)
}

// Put returns the new version once the value is durable.
func (c *Client) Put(ctx context.Context, key, value, condition string) (string, error) {
	r := keyRequest("PUT", key, condition)
	r.header["Content-Type"], r.body = "application/octet-stream", []byte(value)
	var written Entry
	_, err := c.do(ctx, r, &written)
	return written.Version, err
}

// Delete also succeeds if the key is absent, unless the condition is a version.
func (c *Client) Delete(ctx context.Context, key, condition string) error {
	_, err := c.do(ctx, keyRequest("DELETE", key, condition), nil)
	return err
}

// Add increments a counter, unless a call with the same marker has done so in the last hour. The marker is a key with
// the counter's hash tag. If isRepeat is true, an earlier attempt took effect, and the counter may have changed since.
func (c *Client) Add(ctx context.Context, key string, by int64, marker string) (counter Entry, isRepeat bool, err error) {
	done, err := c.transact(ctx, attemptTimeout, transaction{
		If:   []item{{"key": marker, "absent": true}},
		Then: []item{{"op": "increment", "key": key, "by": by}, {"op": "put", "key": marker, "value": "", "ttl": 3600}},
		Else: []item{{"op": "get", "key": key}},
	})
	return done.first, err == nil && !done.committed, err
}

type item map[string]any

type transaction struct {
	If   []item `json:"if"`
	Then []item `json:"then"`
	Else []item `json:"else"`
}

type transacted struct {
	committed bool
	first     Entry
	sent      time.Time
}

// transact runs a transaction that is safe to repeat, and has an operation in both of its lists.
func (c *Client) transact(ctx context.Context, timeout time.Duration, t transaction) (transacted, error) {
	body, err := json.Marshal(t)
	if err != nil {
		return transacted{}, err
	}
	r := request{method: "POST", path: "/txn", body: body, repeatable: true, timeout: timeout}
	r.header = map[string]string{"Content-Type": "application/json"}
	var result struct {
		Committed bool
		Results   []Entry
	}
	res, err := c.do(ctx, r, &result)
	if err != nil {
		return transacted{}, err
	}
	if len(result.Results) == 0 {
		return transacted{}, fmt.Errorf("%w: the response has no results", ErrUnknown)
	}
	return transacted{result.Committed, result.Results[0], res.sent}, nil
}
