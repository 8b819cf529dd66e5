package kv

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

var errTaken = errors.New("the lock's key does not have this holder's value")

// Lock is renewed in the background until it is released or lost. Go's clock stops while Linux is suspended, so only
// the token protects against that.
type Lock struct {
	// Token is the fencing token, such as 2.3.18.
	Token string
	// Context ends when the lock is released or lost. Do the protected work under it.
	Context context.Context

	client      *Client
	name, owner string
	ttl         time.Duration
	end         context.CancelFunc
	deadline    atomic.Pointer[time.Time]
}

// Lock waits for a lock until the context ends. The TTL is at least a second, and 15 s leaves time for a failover.
func (c *Client) Lock(ctx context.Context, name, label string, ttl time.Duration) (*Lock, error) {
	if ttl < time.Second {
		return nil, errors.New("the TTL of a lock must be at least 1 s")
	}
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		return nil, err
	}
	l := &Lock{client: c, name: name, owner: fmt.Sprintf("%x %s", id, label), ttl: ttl}
	l.Context, l.end = context.WithCancel(context.Background())
	for {
		done, err := l.write(ctx, item{"key": name, "absent": true})
		if err == nil {
			l.Token = done.first.Version
			l.extend(done)
			go l.renew(done)
			return l, nil
		}
		if err != errTaken {
			if errors.Is(err, ErrUnknown) && l.Release() != nil {
				return nil, fmt.Errorf("the lock may stay taken until it expires: %w", err)
			}
			return nil, err
		}
		if holder := done.first; holder.Version != "" {
			err := c.awaitAny(ctx, []request{waiting(keyRequest("GET", name, Always), `"`+holder.Version+`"`)})
			// The next write reports any other error that lasts.
			if err != nil && !sleep(ctx, 100*time.Millisecond) {
				return nil, fmt.Errorf("the lock is held by %q: %w", holder.Value, ctx.Err())
			}
		}
	}
}

// Held reports whether at least a quarter of the TTL remains. Unlike Context, it is correct right after a pause.
func (l *Lock) Held() bool {
	if !time.Now().Before(*l.deadline.Load()) {
		l.end()
	}
	return l.Context.Err() == nil
}

// FixedWidthToken returns the token as 60 digits, which compare correctly as text.
func (l *Lock) FixedWidthToken() (digits string) {
	for _, number := range strings.Split(l.Token, ".") {
		digits += fmt.Sprintf("%020s", number)
	}
	return digits
}

// Release frees the lock if it still has this holder's value. After an error, the lock expires instead.
func (l *Lock) Release() error {
	l.end()
	ctx, cancel := context.WithTimeout(context.Background(), l.ttl/2)
	defer cancel()
	_, err := l.transact(ctx, item{"key": l.name, "value": l.owner}, item{"op": "delete", "key": l.name})
	return err
}

func (l *Lock) renew(last transacted) {
	defer l.end()
	for sleep(l.Context, time.Until(last.sent.Add(l.ttl/5))) && l.Held() {
		ctx, cancel := context.WithDeadline(l.Context, *l.deadline.Load())
		done, err := l.write(ctx, item{"key": l.name, "version": last.first.Version})
		cancel()
		if err == errTaken || !l.Held() {
			return
		}
		if err == nil {
			last = done
			l.extend(done)
		} else {
			sleep(l.Context, 100*time.Millisecond)
		}
	}
}

func (l *Lock) extend(done transacted) {
	deadline := done.sent.Add(l.ttl * 3 / 4)
	l.deadline.Store(&deadline)
}

// write acquires or renews the lock.
func (l *Lock) write(ctx context.Context, condition item) (transacted, error) {
	for {
		done, err := l.transact(ctx, condition, item{"op": "put", "key": l.name, "value": l.owner, "ttl": l.ttl.Seconds()})
		if err != nil || done.committed {
			return done, err
		}
		if done.first.Value != l.owner {
			return done, errTaken
		}
		// An earlier attempt took effect at an unknown time, or a failover changed the version.
		condition = item{"key": l.name, "version": done.first.Version}
	}
}

// transact gives each attempt a sixth of the TTL, so that a hung node leaves time to try the others.
func (l *Lock) transact(ctx context.Context, condition, operation item) (transacted, error) {
	timeout := l.ttl / 6
	if timeout < time.Second {
		timeout = time.Second
	}
	return l.client.transact(ctx, timeout, transaction{
		If: []item{condition}, Then: []item{operation}, Else: []item{{"op": "get", "key": l.name}},
	})
}
