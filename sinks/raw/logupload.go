package raw

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// maxSealed is how many objects may wait to be created.
const maxSealed = 8

// largeSizes decide when an object is worth overlapping with earlier ones.
type largeSizes struct {
	// group is the size before compression from which a group does not wait for earlier objects.
	// Smaller groups do, and grow meanwhile, which limits the rate of requests.
	group int64
	// body is the size from which sending an object in advance is worth two more requests.
	body int
}

var defaultLarge = largeSizes{group: 8 << 20, body: 2 << 20}

// attempt is a sealed object that may be stored or not. No other process creates its name.
type attempt struct {
	number  int64
	body    []byte
	object  *logObject
	members []*member

	failed bool // its upload has failed, or an ownership check since; guarded by nodeLog.mu
	ahead  bool // its bytes are sent while earlier objects are created

	tried chan struct{} // closed when the first upload has ended
	err   error         // of that upload; set before tried is closed
}

// maySeal reports whether a group may stop waiting for earlier objects. The mutex is held.
func (l *nodeLog) maySeal(g *group) bool {
	return len(l.sealed) == 0 || anyFailed(l.sealed) || len(l.sealed) < maxSealed && g.plain >= l.large.group
}

func anyFailed(attempts []*attempt) bool {
	return slices.ContainsFunc(attempts, func(a *attempt) bool { return a.failed })
}

// worthSendingAhead reports whether an object is created sooner if its bytes are sent in advance.
// That takes longer than a plain upload of the one object before it.
func (s largeSizes) worthSendingAhead(size int, before []*attempt) bool {
	return size >= s.body && (len(before) > 1 || len(before) == 1 && before[0].ahead)
}

// lastSealed returns the newest object that is not known to be stored, or nil.
func (l *nodeLog) lastSealed() *attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.sealed) == 0 {
		return nil
	}
	return l.sealed[len(l.sealed)-1]
}

// wait returns the result of the first upload. A nil attempt has succeeded.
func (a *attempt) wait() error {
	if a == nil {
		return nil
	}
	<-a.tried
	return a.err
}

// send is the first upload of an object. It creates the object only if the one before it, which may
// be nil, has been created.
func (l *nodeLog) send(ctx context.Context, a, before *attempt) error {
	defer close(a.tried)
	var prepared objstore.Prepared
	if bucket, ok := l.Bucket.(objstore.Preparer); ok && a.ahead {
		prepared = bucket.Prepare(ctx, l.Key(a.number, ""), a.body)
	}
	if a.err = before.wait(); a.err == nil {
		a.err = l.create(ctx, a, prepared)
	} else if prepared != nil {
		prepared.Discard(ctx)
	}
	if a.err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		a.failed = true
		l.changed.fire()
	}
	return a.err
}

// settle stores all sealed objects and confirms them. The turn is held. After an error the remaining
// objects stay, and the next call repeats them byte for byte: the store may have them already.
func (l *nodeLog) settle(ctx context.Context) error {
	if last := l.lastSealed(); last != nil {
		select {
		case <-last.tried: // first uploads end in order, so all have ended now
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	l.mu.Lock()
	left := slices.Clone(l.sealed)
	l.mu.Unlock()
	for _, a := range left {
		if err := l.create(ctx, a, nil); err != nil {
			return err
		}
	}
	return l.confirm(ctx, l.number-1)
}

// writeObject stores and confirms an object without commits. The turn is held, and the log is
// settled. Unless always is set, there is an object only if edits were noted.
func (l *nodeLog) writeObject(ctx context.Context, always bool) error {
	if a := l.seal(nil, always); a != nil {
		if err := l.send(ctx, a, nil); err != nil {
			return err
		}
	}
	return l.confirm(ctx, l.number-1)
}

// create stores the oldest sealed object. prepared may be nil.
func (l *nodeLog) create(ctx context.Context, a *attempt, prepared objstore.Prepared) error {
	key := l.Key(a.number, "")
	var err error
	if prepared != nil {
		err = prepared.Create(ctx)
	} else {
		err = l.Bucket.Create(ctx, key, a.body)
	}
	if errors.Is(err, objstore.ErrUnknown) { // only the answer may be lost: ask at once
		err = l.Bucket.Create(ctx, key, a.body)
	}
	if len(a.members) > 0 { // a heartbeat moves no end
		l.notices.Post(l.Dir)
	}
	if err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	l.reader.wrote(l.name, a.number, a.body)
	l.mu.Lock()
	defer l.mu.Unlock()
	a.body, a.failed = nil, false
	l.sealed, l.unconfirmed = slices.Delete(l.sealed, 0, 1), append(l.unconfirmed, a)
	l.changed.fire()
	return nil
}
