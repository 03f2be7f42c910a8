package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
)

func streamWith(source, sink string) string {
	return fmt.Sprintf("streams: [{name: s, source: {%s}, raw: {to: \"file:///raw\"}, sinks: [%s]}]\n", source, sink)
}

func TestEmptySecretsDoNotTurnAuthenticationOff(t *testing.T) {
	const listener = `http: {listen: ":1"}`
	plain := streamWith(listener, "")
	for text, refused := range map[string]string{
		plain + `node: {http_password: "${E}"}`:                                                        "node.http_password",
		plain + `cluster: {name: c, size: 3, join: [a], secret: "${E}"}`:                               "cluster.secret",
		plain + `registries: [{name: r, confluent: {urls: ["http://r"], token: "${E}"}}]`:              "confluent.token",
		streamWith(`http: {listen: ":1", token: "${E:-}"}`, ""):                                        "http.token",
		streamWith(`flight: {listen: ":1", token: "${E}"}`, ""):                                        "flight.token",
		streamWith(`rabbitmq: {url: "amqp://h", queue: q, user: "${E}", password: "${E}"}`, ""):        "rabbitmq.password",
		streamWith(`rabbitmq: {url: "${E}", queue: q}`, ""):                                            "rabbitmq.url",
		streamWith(`pulsar: {url: "pulsar://h", topics: [t], token: "${E}"}`, ""):                      "pulsar.token",
		streamWith(`rest: {url: "http://h", headers: [{name: X-Key, value: "${E}"}]}`, ""):             "headers[0].value",
		streamWith(`websocket: {url: "ws://h", accept_loss: true, login: "${E}"}`, ""):                 "websocket.login",
		streamWith(listener, `{name: k, flight: {to: "grpc://h:1", token: "${E}"}}`):                   "sinks[0].flight.token",
		streamWith(listener, `{name: k, iceberg: {catalog: {uri: "http://h", token: "${E}"}}}`):        "catalog.token",
		plain + `node: {webhook: "${E}", traces: {to: "${E}"}}`:                                        "",
		plain + `cluster: {name: c, size: 1, secret: "${E}", previous_secret: "${E}"}`:                 "",
		streamWith(`rabbitmq: {url: "amqp://u:p@h", queue: q, password: "${E}"}`, ""):                  "",
		streamWith(`websocket: {url: "ws://h", accept_loss: true, subscribe: "${E}"}`, ""):             "",
		streamWith(`rest: {url: "http://h", user: key, password: "${E}", token: "${E}"}`, ""):          "",
		streamWith(`kafka: {brokers: ["h:1"], topics: [t], group: g, sasl: {password: "${E:-}"}}`, ""): "",
	} {
		_, err := nodeconfig.Parse(standard.Format, []config.Text{{Name: "c.yaml", Data: []byte(text)}}, func(string) (string, bool) { return "", true }, nodeconfig.Peer{})
		if refused == "" && err != nil || refused != "" && !strings.Contains(fmt.Sprint(err), refused+": ") {
			t.Errorf("%s\n%v", text, err)
		}
	}
}

func TestReloadRefusesAnEmptiedToken(t *testing.T) {
	l := newLab(t)
	token, file := filepath.Join(l.dir, "token"), filepath.Join(l.dir, "listener.yaml")
	l.must(os.WriteFile(token, []byte("s3cr3t\n"), 0o600))
	l.must(os.WriteFile(file, fmt.Appendf(nil, `node: {id: n, data_dir: %q, http: "127.0.0.1:0"}
streams: [{name: s, source: {http: {listen: "127.0.0.1:0", token: "${file:%s}"}}, raw: {to: "file://%s/raw"}}]
`, filepath.Join(l.dir, "data"), token, l.dir), 0o600))
	l.start(file)
	l.must(os.WriteFile(token, nil, 0o600))
	l.wants(exit.Usage, []string{"http.token: the reference gives an empty secret"}, "reload", "-c", file)
}

func TestValidateNotesOpenListeners(t *testing.T) {
	l := newLab(t)
	file := filepath.Join(l.dir, "listener.yaml")
	for source, note := range map[string]string{
		`http: {listen: "0.0.0.0:8080"}`:             "stream s: source.http.listen is reachable from other machines",
		`flight: {listen: "0.0.0.0:8815"}`:           "stream s: source.flight.listen is reachable from other machines",
		`flight: {listen: "0.0.0.0:8815", token: t}`: "stream s: source.flight.token is sent unencrypted",
	} {
		l.must(os.WriteFile(file, []byte(strings.Replace(streamWith(source, ""), "///raw", "//"+l.dir+"/raw", 1)), 0o600))
		l.wants(exit.Done, []string{note}, "validate", "-c", file)
	}
}
