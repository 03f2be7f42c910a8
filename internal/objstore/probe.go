package objstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// ProbePrefix is the prefix of all objects that a probe creates, and of no others.
const ProbePrefix = "_probe"

// probeOrphan is the age after which objects of a probe are removed, because their process must
// have died.
const probeOrphan = 24 * time.Hour

// racers is the number of concurrent creators of one key in a probe. A store that first compares
// and then writes passes a sequential test, but fails this one.
const racers = 8

// verdict is the result of the tests that apply to a whole store, whatever the prefix.
type verdict struct {
	once   sync.Once
	turn   chan struct{} // held during the tests; it guards the fields below
	passed bool
	// raced is set if several creators of one key succeeded. Such a store passes whenever the requests happen
	// not to overlap, so a later probe cannot clear it.
	raced error
}

// prober creates the objects of one probe and removes them again.
type prober struct {
	b Bucket
	// name is _probe-<16 hex digits>. A key is this name, a hyphen and a suffix, so that no
	// directory is left behind.
	name  string
	parts bool // tests uploads in parts
	made  []string

	verdict   *verdict // of b
	undecided bool     // a race had no winner
}

func probeName() string { return fmt.Sprintf("%s-%016x", ProbePrefix, rand.Uint64()) }

func (p *prober) key(name string) string {
	key := p.name + "-" + name
	p.made = append(p.made, key)
	return key
}

// probe tests everything that a Bucket guarantees, with small objects. inParts is nil unless large objects are
// uploaded in parts. The permissions of the prefix come first, so that in an outage no probe waits for another.
func probe(ctx context.Context, b Bucket, v *verdict, inParts creator) error {
	p := &prober{b: b, name: probeName(), verdict: v}
	defer p.clean(ctx)
	if err := p.cleanOrphans(ctx, time.Now()); err != nil {
		return fmt.Errorf("probe: list: %w", err)
	}
	key := p.key("a")
	if err := p.createOnly(ctx, key, b.Create); err != nil {
		return err
	}
	if err := p.storeOnce(ctx, inParts); err != nil {
		return err
	}
	return p.deletes(ctx, key)
}

// storeOnce tests the store, unless another probe has reached a verdict.
func (p *prober) storeOnce(ctx context.Context, inParts creator) error {
	v := p.verdict
	v.once.Do(func() { v.turn = make(chan struct{}, 1) })
	select {
	case v.turn <- struct{}{}:
		defer func() { <-v.turn }()
	case <-ctx.Done():
		return &Error{Op: "probe", Err: context.Cause(ctx)}
	}
	if v.passed || v.raced != nil {
		return v.raced
	}
	err := p.store(ctx, inParts)
	v.passed = err == nil && !p.undecided && ctx.Err() == nil
	return err
}

func (p *prober) store(ctx context.Context, inParts creator) error {
	if err := p.race(ctx, p.b.Create); err != nil {
		return err
	}
	if err := p.readList(ctx); err != nil || inParts == nil {
		return err
	}
	p.name, p.parts = probeName(), true
	if err := p.createOnly(ctx, p.key("a"), inParts); err != nil {
		return err
	}
	return p.race(ctx, inParts)
}

// createInParts uses the code that uploads large objects. A part may be small if it is the last one.
func (u *s3Uploads) createInParts(ctx context.Context, key string, body []byte) error {
	ctx, o := withOutcome(ctx)
	return settled("create", key, o, u.putParts(ctx, key, newByteSource(body), createOnly))
}

type creator func(ctx context.Context, key string, body []byte) error

// createOnly creates an object twice.
func (p *prober) createOnly(ctx context.Context, key string, create creator) error {
	first, second := []byte("first"), []byte("second")
	// ErrExists may be caused by our own object, if the library has repeated a request. The content
	// tells.
	if err := create(ctx, key, first); err != nil && !errors.Is(err, ErrExists) {
		return fmt.Errorf("probe: %w", err)
	}
	err := create(ctx, key, second)
	if err == nil {
		return p.refuse("creating an existing object succeeded")
	}
	if !errors.Is(err, ErrExists) {
		return fmt.Errorf("probe: create the same name again: %w", err)
	}
	got, err := p.b.Read(ctx, key)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	if !bytes.Equal(got, first) {
		return p.refuse("creating an existing object returned an error but overwrote it")
	}
	return nil
}

// race refuses the store if more than one creator has won. It is valid that none wins, because all
// may have got a conflict.
func (p *prober) race(ctx context.Context, create creator) error {
	key := p.key("race")
	errs := make([]error, racers)
	var wg sync.WaitGroup
	for i := range racers {
		wg.Go(func() { errs[i] = create(ctx, key, fmt.Append(nil, "racer ", i)) })
	}
	wg.Wait()
	won := 0
	for _, err := range errs {
		if err == nil {
			won++
		}
	}
	p.undecided = p.undecided || won == 0
	if won > 1 {
		err := p.refuse(fmt.Sprintf("of %d concurrent creates of one object, %d reported success", racers, won))
		err.Err = fmt.Errorf("%w; fix or replace the store, then restart twgd", err.Err)
		p.verdict.raced = err
		return err
	}
	return nil
}

// refuse returns an error that says which guarantee the store breaks, and why that matters.
func (p *prober) refuse(what string) *Error {
	which := "PutObject"
	if p.parts {
		which = "CompleteMultipartUpload"
	}
	if b, ok := p.b.(*blobBucket); ok && b.cloud != nil {
		which = "uploads"
	}
	if _, local := p.b.Local(); local {
		which = "link(2)"
	}
	return &Error{Op: "probe", Kind: ErrPermission, Err: fmt.Errorf(
		"%s: this store (or a proxy in front of it) does not enforce create-only writes (If-None-Match: *) for %s; a stale process could overwrite newer data, and records would be lost",
		what, which)}
}

// readList tests ranges, and listings that start after a key.
func (p *prober) readList(ctx context.Context) error {
	z := p.key("z")
	if err := p.b.Create(ctx, z, []byte("0123456789")); err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	part, err := p.b.ReadRange(ctx, z, 3, 4)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	if string(part) != "3456" {
		return broken("a range read of bytes 3 to 6 returned wrong data (%d bytes)", len(part))
	}
	list, err := p.b.List(ctx, p.name+"-", p.name+"-race", 1)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	if len(list) != 1 || list[0].Key != z || list[0].Size != 10 {
		return broken("a listing with start-after omits an object that was just written")
	}
	return nil
}

func (p *prober) deletes(ctx context.Context, key string) error {
	if err := p.b.Delete(ctx, key); err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	_, err := p.b.Read(ctx, key)
	if err == nil {
		return broken("an object can still be read after it was deleted")
	}
	if !errors.Is(err, ErrNotFound) {
		return fmt.Errorf("probe: read a deleted object: %w", err)
	}
	p.made = slices.DeleteFunc(p.made, func(made string) bool { return made == key })
	return nil
}

func broken(format string, args ...any) error {
	return &Error{Op: "probe", Kind: ErrPermission, Err: fmt.Errorf("the store cannot be used: "+format, args...)}
}

// clean removes the probe's objects, even if its context has ended. A later probe removes what is
// left.
func (p *prober) clean(ctx context.Context) {
	ctx, cancel := limit(context.WithoutCancel(ctx), DefaultTimeout)
	defer cancel()
	for _, key := range p.made {
		p.b.Delete(ctx, key)
	}
}

func (p *prober) cleanOrphans(ctx context.Context, now time.Time) error {
	all, err := p.b.List(ctx, ProbePrefix+"-", "", 0)
	if err != nil {
		return err
	}
	for _, e := range all {
		if now.Sub(e.Time) > probeOrphan {
			p.made = append(p.made, e.Key)
		}
	}
	return nil
}
