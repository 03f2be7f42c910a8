package arrowput

import (
	"bytes"

	"github.com/apache/arrow-go/v18/arrow/ipc"

	codecarrow "github.com/stream-arrow/twgd/pipeline/codec/arrow"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// encode returns rows as a record batch that shares no memory with them. size is at least that of the body.
func (l *Layout) encode(rows *column.Batch, size int64) (Message, error) {
	view, err := codecarrow.View(l.Schema, rows)
	if err != nil {
		return Message{}, err
	}
	payload, err := ipc.GetRecordBatchPayload(view)
	if err != nil {
		return Message{}, err
	}
	defer payload.Release()
	body := bytes.NewBuffer(make([]byte, 0, size))
	err = payload.SerializeBody(body)
	return Message{Header: headerOf(&payload), Body: body.Bytes(), Rows: int64(rows.Rows())}, err
}
