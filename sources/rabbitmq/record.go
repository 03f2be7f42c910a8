package rabbitmq

import (
	"encoding/json"
	"math/big"
	"strconv"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/broker"
)

func toRecord(d *amqp091.Delivery) sources.Record {
	h := make(broker.Headers, 0, len(d.Headers)+3)
	replaceDecimals(d.Headers)
	h.AddApplication(d.Headers)
	h.Add("__amqp_exchange", d.Exchange)
	h.Add("__amqp_routing_key", d.RoutingKey)
	h.Add("__amqp_content_type", d.ContentType)
	h.Add("__amqp_content_encoding", d.ContentEncoding)
	h.Add("__amqp_correlation_id", d.CorrelationId)
	h.Add("__amqp_reply_to", d.ReplyTo)
	h.Add("__amqp_expiration", d.Expiration)
	h.Add("__amqp_type", d.Type)
	h.Add("__amqp_user_id", d.UserId)
	h.Add("__amqp_app_id", d.AppId)
	if d.Priority != 0 {
		h.Add("__amqp_priority", strconv.Itoa(int(d.Priority)))
	}
	var timestamp int64
	if seconds := d.Timestamp.Unix(); broker.Plausible(seconds) {
		timestamp = seconds * 1000
	} else if seconds != 0 && !d.Timestamp.IsZero() {
		h.Add("__amqp_timestamp", strconv.FormatInt(seconds, 10))
	}
	h.Add(broker.HeaderID, d.MessageId)
	r := sources.Record{Value: d.Body, Headers: h, Timestamp: timestamp}
	if r.Value == nil {
		r.Value = []byte{}
	}
	return r
}

// replaceDecimals turns the decimals in a value into numbers. It modifies tables and arrays.
func replaceDecimals(value any) any {
	switch v := value.(type) {
	case amqp091.Decimal:
		unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(v.Scale)), nil)
		return json.Number(new(big.Rat).SetFrac(big.NewInt(int64(v.Value)), unit).FloatString(int(v.Scale)))
	case amqp091.Table:
		for name, field := range v {
			v[name] = replaceDecimals(field)
		}
	case []any:
		for i, element := range v {
			v[i] = replaceDecimals(element)
		}
	}
	return value
}
