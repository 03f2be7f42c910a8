package amqp

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strconv"

	goamqp "github.com/Azure/go-amqp"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/broker"
)

const defaultPriority = 4

func toRecord(m *goamqp.Message) sources.Record {
	r := sources.Record{Value: body(m)}
	h := make(broker.Headers, 0, len(m.ApplicationProperties)+len(m.Annotations)+2)
	h.AddApplication(m.ApplicationProperties)
	addAnnotations(&h, broker.AnnotationPrefix, m.Annotations)
	addAnnotations(&h, "__amqp_footer_", m.Footer)
	if m.Header != nil && m.Header.Priority != defaultPriority {
		h.Add("__amqp_priority", strconv.Itoa(int(m.Header.Priority)))
	}
	if p := m.Properties; p != nil {
		addProperties(&h, p)
		if created := p.CreationTime; created != nil && broker.Plausible(created.Unix()) {
			r.Timestamp = created.UnixMilli()
		} else if created != nil && created.UnixMilli() != 0 {
			h.Add("__amqp_creation_time", strconv.FormatInt(created.UnixMilli(), 10))
		}
	}
	r.Headers = h
	return r
}

func body(m *goamqp.Message) []byte {
	switch {
	case len(m.Data) == 1:
		return broker.Text(m.Data[0])
	case len(m.Data) > 1:
		return broker.Text(bytes.Join(m.Data, nil))
	case len(m.Sequence) > 0:
		return broker.Text(slices.Concat(m.Sequence...))
	}
	return broker.Text(m.Value)
}

func addAnnotations(h *broker.Headers, prefix string, annotations goamqp.Annotations) {
	first := len(*h)
	for name, value := range annotations {
		*h = append(*h, sources.Header{Key: prefix + string(broker.Text(name)), Value: broker.Text(value)})
	}
	h.SortFrom(first)
}

func addProperties(h *broker.Headers, p *goamqp.MessageProperties) {
	optional := func(name string, value *string) {
		if value != nil {
			h.Add(name, *value)
		}
	}
	optional("__amqp_to", p.To)
	optional("__amqp_subject", p.Subject)
	optional("__amqp_content_type", p.ContentType)
	optional("__amqp_content_encoding", p.ContentEncoding)
	optional("__amqp_reply_to", p.ReplyTo)
	optional("__amqp_reply_to_group_id", p.ReplyToGroupID)
	optional("__amqp_group_id", p.GroupID)
	if p.GroupSequence != nil {
		h.Add("__amqp_group_sequence", strconv.FormatUint(uint64(*p.GroupSequence), 10))
	}
	if p.AbsoluteExpiryTime != nil && p.AbsoluteExpiryTime.UnixMilli() != 0 {
		h.Add("__amqp_absolute_expiry_time", string(broker.Text(*p.AbsoluteExpiryTime)))
	}
	h.Add("__amqp_user_id", string(p.UserID))
	h.Add("__amqp_correlation_id", idText(p.CorrelationID))
	h.Add(broker.HeaderID, idText(p.MessageID))
}

// idText converts an id, which is a string, a number, a UUID or binary.
func idText(id any) string {
	switch id := id.(type) {
	case string:
		return id
	case []byte:
		return hex.EncodeToString(id)
	}
	return string(broker.Text(id))
}
