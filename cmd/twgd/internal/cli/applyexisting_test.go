package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog/catalogtest"
)

// existingIcebergSink returns a sink whose table another program has created with an optional column.
func existingIcebergSink(name, kind string) sinkKind {
	return func(t *testing.T) string {
		server := httptest.NewServer(catalogtest.New("s3://bucket/tables"))
		t.Cleanup(server.Close)
		table := fmt.Sprintf(`{"name":"orders","schema":{"type":"struct","fields":[{"id":1,"name":%q,"type":%q,"required":false}]}}`, name, kind)
		created, err := server.Client().Post(server.URL+"/v1/namespaces/shop/tables", "application/json", strings.NewReader(table))
		if err != nil {
			t.Fatal(err)
		}
		defer created.Body.Close()
		if created.StatusCode != http.StatusOK {
			t.Fatal(created.Status)
		}
		return fmt.Sprintf(`iceberg: {catalog: {uri: %q}, table: shop.orders}`, server.URL)
	}
}

// newRetypedAmountLab returns a stream that has declared the type double for an existing column of type long.
func newRetypedAmountLab(t *testing.T, query string) *oldRowLab {
	l := newLabOf(t, existingIcebergSink("amount", "long"))
	l.columns = "id: bigint, amount: bigint"
	l.query = query
	l.load(`"amount":1`, `"amount":11.5`)
	l.columns = "id: bigint, amount: double"
	return l
}

func TestRetypingAnotherProgramsColumnIsRefusedWithANewColumnAsRemedy_Slow(t *testing.T) {
	t.Parallel()
	const advised = `select * rename ("amount" as "amount_2")`
	for name, query := range map[string]string{"with a query": "select * from orders where not __kafka_tombstone", "without": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newRetypedAmountLab(t, query)
			l.says(exit.Refused, "apply --yes", "twgd cannot give column amount the type double", advised)
			l.query = advised + " from orders"
			l.says(exit.Done, "apply --yes")
			l.has("amount_2", func(id int) string { return []string{"1", "11.5"}[id] })
			l.isSettled()
		})
	}
}

func TestPartialApplyKeepsTheTypeOfAnotherProgramsColumn_Slow(t *testing.T) {
	t.Parallel()
	l := newRetypedAmountLab(t, "select * from orders")
	l.says(exit.Done, "apply --yes --partial", "twgd cannot give column amount the type double")
	l.has("amount", func(id int) string { return []string{"1", ""}[id] })
	l.says(exit.Done, "plan --check")
}

func TestDeclaringJSONStoresObjectsInAnotherProgramsStringColumn_Slow(t *testing.T) {
	t.Parallel()
	l := newLabOf(t, existingIcebergSink("payload", "string"))
	l.columns = "id: bigint, payload: text"
	l.query = "select * from orders"
	l.load(`"payload":"a"`, `"payload":[2,8]`)
	l.columns = "id: bigint, payload: json"
	l.says(exit.Done, "apply --yes")
	l.has("payload", func(id int) string { return []string{"a", "[2,8]"}[id] })
}
