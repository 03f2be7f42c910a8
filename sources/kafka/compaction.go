package kafka

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MayCompact reports whether a topic is compacted, or its cleanup policy cannot be read.
func (c *Config) MayCompact(ctx context.Context, topic string) bool {
	const policy = "cleanup.policy"
	compacts := true
	err := c.withWire(ctx, func(ctx context.Context, w *wire) error {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{policy}}}
		resp, err := req.RequestWith(ctx, w.Client)
		if err != nil {
			return err
		}
		for _, resource := range resp.Resources {
			for _, setting := range resource.Configs {
				if setting.Name == policy && setting.Value != nil {
					compacts = strings.Contains(*setting.Value, "compact")
				}
			}
		}
		return nil
	})
	return compacts || err != nil
}
