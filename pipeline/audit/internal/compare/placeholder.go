package compare

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"slices"

	"github.com/stream-arrow/twgd/internal/datum"
)

// isPlaceholder reports whether v is one of the forms that Debezium gives an unchanged value.
func isPlaceholder(v datum.Value, placeholder string) bool {
	switch {
	case v.Kind == datum.Object:
		return len(v.Items) == 1 && isPlaceholderText(datum.OfText(v.Items[0].Name), placeholder) && isPlaceholderText(v.Items[0], placeholder)
	case v.Kind != datum.List:
		return isPlaceholderText(v, placeholder)
	case len(v.Items) == 1:
		id := md5.Sum([]byte(placeholder))
		id[6], id[8] = 0x30|id[6]%16, 0x80|id[8]%64
		return isPlaceholderText(v.Items[0], placeholder) || v.Items[0].Text == datum.Value{Kind: datum.UUID, Text: string(id[:])}.Plain()
	}
	return slices.EqualFunc(v.Items, []byte(placeholder), func(item datum.Value, b byte) bool {
		if item.Or != nil && item.Kind != datum.Number { // a time, carried as a number
			item = *item.Or
		}
		return item.Kind != datum.Text && sameNumber(item, datum.OfInt(int64(int8(b))).Text)
	})
}

func isPlaceholderText(v datum.Value, placeholder string) bool {
	if v.Or != nil && v.Kind != datum.Text && v.Kind != datum.Bytes {
		v = *v.Or
	}
	if v.Kind != datum.Text && v.Kind != datum.Bytes || len(v.Text) < len(placeholder) || len(v.Text) > 16*len(placeholder) {
		return false
	}
	b, quoted := []byte(placeholder), datum.OfText(placeholder).String()
	return slices.Contains([]string{placeholder, hex.EncodeToString(b), base64.StdEncoding.EncodeToString(b),
		base64.URLEncoding.EncodeToString(b), "{" + quoted + ":" + quoted + "}"}, v.Text)
}

// isBlank reports whether v is null or empty, which a value that the database leaves out never is.
func isBlank(v datum.Value) bool {
	if v.Nested() {
		return len(v.Items) == 0
	}
	return v.Text == "" || v.Text == "{}" || v.Text == "[]"
}
