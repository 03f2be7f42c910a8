package keyed

import (
	"strings"
	"testing"
)

func TestAdviceForANewKeyQuotesTheStream(t *testing.T) {
	advice := NewKey{Columns: "id"}.Advice("my shop", "orders", "orders")
	if !strings.HasSuffix(advice, "`twgd apply -c FILE --stream 'my shop'`") {
		t.Error(advice)
	}
}
