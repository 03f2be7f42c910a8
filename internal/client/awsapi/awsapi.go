// Package awsapi calls AWS services that use the JSON protocol, such as Glue, without their generated
// clients. It finds the region and credentials as the AWS SDK does.
package awsapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/awskeys"
)

// Config selects the account and region. Package config explains the tags.
type Config struct {
	Region   string `yaml:"region" default:"" pattern:"^[a-z0-9-]*$" form:"a region such as eu-central-1" example:"#eu-central-1" doc:"AWS region. If empty, AWS_REGION or the profile's region is used."`
	Endpoint string `yaml:"endpoint" default:"" pattern:"^(https?://.+)?$" form:"http://… or https://…" doc:"Service URL, such as a VPC endpoint. If empty, AWS_ENDPOINT_URL or the region's public endpoint is used."`
	Profile  string `yaml:"profile" pernode:"true" default:"" doc:"Profile in the shared AWS configuration. If empty, the default credential chain is used."`
	Role     string `yaml:"role" default:"" pattern:"^(arn:.+)?$" form:"an ARN" doc:"ARN of an IAM role to assume."`
}

// Check reports an endpoint that cannot be used.
func (c *Config) Check(report func(key, found, text string)) {
	if u, err := url.Parse(c.Endpoint); c.Endpoint != "" && (err != nil || u.Host == "" || u.User != nil || u.RawQuery != "") {
		report("endpoint", "", "expected a URL without credentials or a query, such as https://glue.eu-central-1.amazonaws.com")
	}
}

// Service identifies an AWS service.
type Service struct {
	Name   string // in host names and signatures
	Target string // prefix of the X-Amz-Target header
}

// Glue serves both the Data Catalog and the Schema Registry.
var Glue = Service{Name: "glue", Target: "AWSGlue"}

const (
	// Timeout limits one call, including the retrieval of credentials.
	Timeout = 30 * time.Second
	// MaxReply is the size of the largest response that is accepted.
	MaxReply = 16 << 20
)

// Client calls one service. It is safe for concurrent use, and keeps no idle connections.
type Client struct {
	service  Service
	sessions sessions
}

// New returns a client. It does no I/O: the AWS configuration is read by the first call.
func New(c Config, s Service) *Client {
	return &Client{service: s, sessions: sessions{config: c, service: s}}
}

// Call sends in as JSON to an operation and decodes the response into out, which may be nil. It repeats
// the call only to replace expired credentials. Use Code, Temporary and ErrDenied to classify its error.
func (c *Client) Call(ctx context.Context, operation string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	err := c.call(ctx, operation, in, out)
	if awskeys.IsExpiry(Code(err)) { // call has dropped the session
		err = c.call(ctx, operation, in, out)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", c.service.Name, operation, err)
	}
	return nil
}

func (c *Client) call(ctx context.Context, operation string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	s, credentials, err := c.sessions.get(ctx)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(s.endpoint, "/")+"/", bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-amz-json-1.1")
	request.Header.Set("X-Amz-Target", c.service.Target+"."+operation)
	request.Header.Set("User-Agent", "twgd")
	if err := c.sessions.sign(ctx, s, credentials, request, body); err != nil {
		return err
	}
	response, err := s.http.Do(request)
	if err != nil {
		return outage{err}
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(response.Body, MaxReply+1))
	switch {
	case err != nil:
		return outage{fmt.Errorf("reading the response: %w", err)}
	case response.StatusCode != http.StatusOK:
		failure := parseError(response, reply)
		if failure.Is(ErrDenied) {
			c.sessions.drop(s) // the credentials may have been rotated
		}
		return failure
	case len(reply) > MaxReply:
		return fmt.Errorf("the response exceeds %d MiB", MaxReply>>20)
	case out == nil:
		return nil
	}
	if err := json.Unmarshal(reply, out); err != nil {
		return outage{fmt.Errorf("invalid response from %s: %w", s.endpoint, err)}
	}
	return nil
}
