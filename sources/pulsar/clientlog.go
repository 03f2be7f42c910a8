package pulsar

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/apache/pulsar-client-go/pulsar/log"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/stream-arrow/twgd/sources/pulsar/internal/control"
)

// The client reports the entries that it receives and discards only to its logger, by these texts.
// It logs them in order, before it delivers any later message. The end-to-end tests fail if an
// upgrade changes them.
const (
	logReceived  = "Received command: %s -- payload: %v"
	logDiscarded = "Discarding corrupted message"
	logOrphan    = "Received unexpected chunk"
)

// feedRegistry finds the feed that a log line is about. It is safe for concurrent use.
type feedRegistry struct {
	byName sync.Map // subscription name to *feed
	byID   sync.Map // the client's consumer id to *feed
}

func (r *feedRegistry) add(f *feed) { r.byName.Store(f.name, f) }

func (r *feedRegistry) remove(f *feed) {
	r.byName.Delete(f.name)
	r.byID.CompareAndDelete(f.id, f)
}

// clientLog implements the client's logger. Its warnings and errors become debug lines, because the
// driver reports their effects.
type clientLog struct {
	log   *slog.Logger
	feeds *feedRegistry
	feed  *feed // nil unless this is the logger of a reader
	err   error
}

func (l clientLog) SubLogger(fields log.Fields) log.Logger {
	id, isConsumer := fields["consumerID"].(uint64)
	if found, ok := l.feeds.byName.Load(fields["subscription"]); ok && isConsumer {
		l.feed = found.(*feed)
		l.feed.id = id
		l.feeds.byID.Store(id, l.feed)
	}
	return l
}

func (l clientLog) WithFields(log.Fields) log.Entry { return l }
func (l clientLog) WithField(string, any) log.Entry { return l }

func (l clientLog) WithError(err error) log.Entry {
	l.err = err
	return l
}

// Debugf gets each command from the broker, with its payload. Their types are internal to the client.
func (l clientLog) Debugf(format string, args ...any) {
	if format != logReceived || len(args) != 2 {
		return
	}
	envelope, isCommand := args[0].(proto.Message)
	payload, hasPayload := args[1].(interface{ ReadableSlice() []byte })
	if !isCommand || !hasPayload {
		return
	}
	command, ok := child(envelope, "message").(interface {
		proto.Message
		GetConsumerId() uint64
	})
	if !ok {
		return
	}
	found, ok := l.feeds.byID.Load(command.GetConsumerId())
	if !ok {
		return
	}
	if id, ok := child(command, "message_id").(interface {
		GetLedgerId() uint64
		GetEntryId() uint64
	}); ok {
		found.(*feed).received(control.Entry{Ledger: int64(id.GetLedgerId()), Number: int64(id.GetEntryId())}, control.ParseHeader(payload.ReadableSlice()))
	}
}

// child returns a field that is a message, or nil if it is not set.
func child(parent proto.Message, name protoreflect.Name) proto.Message {
	m := parent.ProtoReflect()
	if field := m.Descriptor().Fields().ByName(name); field != nil && m.Has(field) {
		return m.Get(field).Message().Interface()
	}
	return nil
}

func (l clientLog) Debug(...any)         {}
func (l clientLog) Info(...any)          {}
func (l clientLog) Infof(string, ...any) {}

func (l clientLog) Warn(args ...any)                  { l.problem(fmt.Sprint(args...)) }
func (l clientLog) Error(args ...any)                 { l.problem(fmt.Sprint(args...)) }
func (l clientLog) Warnf(format string, args ...any)  { l.problem(fmt.Sprintf(format, args...)) }
func (l clientLog) Errorf(format string, args ...any) { l.problem(fmt.Sprintf(format, args...)) }

func (l clientLog) problem(text string) {
	switch {
	case l.feed == nil:
	case text == logDiscarded:
		l.feed.dropped(unreadable)
	case strings.Contains(text, logOrphan):
		l.feed.dropped(orphan)
	}
	l.log.Log(context.Background(), slog.LevelDebug, "the Pulsar client reports a problem", "text", text, "error", l.err)
}
