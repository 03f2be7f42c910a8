//go:build e2e

package mysql

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// manualBlock returns the first block of code in a language on the manual's page.
func manualBlock(language string) (string, error) {
	page, err := os.ReadFile("../../docs/connectors/mysql.md")
	if err != nil {
		return "", err
	}
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(page)
	if block == nil {
		return "", fmt.Errorf("the manual has no block of %s", language)
	}
	return string(block[1]), nil
}

// connector is Debezium's MySQL connector. Its name is also the prefix of its topics.
type connector struct {
	name     string
	avro     bool
	settings map[string]string
}

// startConnector starts a connector with the settings of the manual, and waits for the end of its snapshot.
func startConnector(t *testing.T, name, databases string, avro bool, more map[string]string) *connector {
	t.Helper()
	c := &connector{name: name, avro: avro}
	block, err := manualBlock("json")
	harness.Must(t, err)
	harness.Must(t, json.Unmarshal([]byte(block), &c.settings))
	maps.Copy(c.settings, map[string]string{
		"database.hostname":     "127.0.0.1",
		"database.port":         strconv.Itoa(server.Port),
		"database.server.id":    fmt.Sprint(crc32.ChecksumIEEE([]byte(name))),
		"database.include.list": databases,
		"topic.prefix":          name,

		"schema.history.internal.kafka.bootstrap.servers": strings.Join(suite.Kafka.Brokers(), ","),
		"schema.history.internal.kafka.topic":             name + ".history",

		// These add topics that init must leave out. Heartbeats also advance the offset for catchUp.
		"heartbeat.interval.ms":        "200",
		"provide.transaction.metadata": "true",
	})
	if avro {
		for _, setting := range registry.AvroSettings() {
			key, value, _ := strings.Cut(setting, "=")
			if strings.HasPrefix(key, "converter") {
				c.settings["key."+key] = value
				key = "value." + key
			}
			c.settings[key] = value
		}
	}
	maps.Copy(c.settings, more)
	c.put(t)
	c.catchUp(t)
	return c
}

func (c *connector) put(t *testing.T) {
	t.Helper()
	harness.Must(t, worker.Put(t.Context(), c.name, c.settings))
}

// catchUp waits until Kafka has the events of all earlier changes.
func (c *connector) catchUp(t *testing.T) {
	t.Helper()
	var file string
	var position int64
	_, err := fmt.Sscan(query(t, "SHOW BINARY LOG STATUS")[0], &file, &position)
	harness.Must(t, err)
	harness.Await(t, "connector "+c.name, patience, func() (string, bool) {
		query(t, "INSERT INTO uncaptured.ticks VALUES ()")
		time.Sleep(300 * time.Millisecond)
		if traces, err := worker.Failure(t.Context(), c.name); err == nil && traces != "" {
			t.Fatalf("connector %s has failed: %s", c.name, traces)
		}
		body, err := worker.Offsets(t.Context(), c.name)
		if err != nil {
			return err.Error(), false
		}
		var stored struct {
			Offsets []struct {
				Offset struct {
					File     string
					Pos      int64
					Snapshot json.RawMessage
				}
			}
		}
		harness.Must(t, json.Unmarshal(body, &stored))
		if len(stored.Offsets) == 0 {
			return string(body), false
		}
		at := stored.Offsets[0].Offset
		return string(body), at.Snapshot == nil && at.File == file && at.Pos >= position
	})
}
