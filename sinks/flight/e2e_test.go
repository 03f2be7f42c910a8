//go:build e2e

package flight

import (
	"testing"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/sinktest"
	"github.com/stream-arrow/twgd/test/flightlab"
)

func TestPyarrow(t *testing.T) {
	server := flightlab.StartPyarrow(t)
	valid := Config{To: server.URL, Path: flightlab.Path, Token: flightlab.Token, TLS: TLSConfig{CAFile: server.CAFile}, Confirm: "batch", MaxMessage: 16 << 20}
	sinktest.Run(t, func(t *testing.T) sinktest.Fixture { return server.Fixture(t.Name(), &valid) })

	typed := valid
	typed.Rows, typed.MaxMessage = "typed", 64<<10
	sinktest.RunDerived(t, func(t *testing.T) sinktest.DerivedFixture {
		return server.DerivedFixture(t.Name(), &typed, int(typed.MaxMessage))
	})

	for want, change := range map[string]func(*Config){
		"check the option token": func(c *Config) { c.Token = "wrong" },
		"check the option path":  func(c *Config) { c.Path = "other" },
		"the tls options":        func(c *Config) { c.TLS.CAFile = "" },
	} {
		c := valid
		change(&c)
		sink := flightlab.NewSink(t, &c, sinks.Deps{})
		err := sink.Open(t.Context())
		if err == nil {
			err = flightlab.Write(t, sink, 0, []byte("v"))
		}
		expect(t, err, sinks.Blocked, want)
	}
}
