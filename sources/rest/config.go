// Package rest is the source rest. It polls a JSON API and follows its pages.
//
// Each page is one piece of package driver. request.go builds its request, page.go parses the response,
// and position.go decides which of its records are new and what to request next. cursor.go stores that position.
package rest

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"strconv"

	"github.com/stream-arrow/twgd/internal/client/oauth"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
	"github.com/stream-arrow/twgd/sources/internal/webclient"
)

// Config is the section source.rest of a stream's configuration. Package config explains the tags.
type Config struct {
	URL          string          `yaml:"url" reach:"none" origin:"true" login:"url" required:"set the URL of the first page" secret:"true" example:"https://api.example.com/orders" doc:"URL of the first page, with any fixed parameters such as the page size. {watermark} and {page} are replaced."`
	Records      string          `yaml:"records" reach:"new_rows" default:"" example:"data" doc:"Path of the array of records in a response, such as data or result.items. If empty, the response is the array."`
	OmitsEmpty   bool            `yaml:"omits_empty" reach:"new_records" default:"false" doc:"Set to true if the API leaves out that array when a page is empty, or ends the list with null. Otherwise such a response is an error."`
	Pages        string          `yaml:"pages" reach:"new_records" default:"link" enum:"link|cursor|offset|number|watermark" doc:"How to request the next page: by a link, a token from the response, the number of records read, the page number, or the highest watermark."`
	Next         string          `yaml:"next" reach:"new_records" default:"" doc:"Path of the next page's token (pages: cursor) or URL (pages: link) in a response. If empty, links come from the Link header."`
	Param        string          `yaml:"param" reach:"new_records" default:"" doc:"Query parameter for the token, the offset or the page number. If empty, cursor, offset or page is used, unless url or body has {page}."`
	More         string          `yaml:"more" reach:"new_records" default:"" doc:"Path of a boolean in a response that is false on the last page, such as has_more."`
	TrustPaging  bool            `yaml:"trust_paging" reach:"new_records" default:"false" doc:"Set to true to accept the end of the list although the response shows more records, for example in has_more or total. Otherwise that blocks the stream."`
	TrustOrder   bool            `yaml:"trust_order" reach:"new_records" default:"false" doc:"Set to true to request no earlier page again. Otherwise twgd checks that offsets and page numbers have not shifted and, without watermark, that the list grows at its end."`
	IgnoreErrors bool            `yaml:"ignore_errors" reach:"new_records" default:"false" doc:"Set to true to accept a page with records that reports a failure in a field such as ok, status, error or errcode, or an empty page with unusual fields. Otherwise it is requested again. A failure without records is never accepted."`
	Delta        DeltaConfig     `yaml:"delta" reach:"new_records" doc:"Makes each poll continue with a link or token from the last page of the previous one."`
	Watermark    WatermarkConfig `yaml:"watermark" reach:"new_records" doc:"Makes each poll ask only for records at or after the highest value of a field. It can be combined with any kind of pages."`
	ID           string          `yaml:"id" reach:"new_records" default:"" doc:"Path of a field that identifies a record when a page is read again. If empty, the record's bytes identify it."`
	OnExpired    string          `yaml:"on_expired" reach:"new_records" default:"stop" enum:"stop|restart" doc:"What to do when a page other than the first gets status 400, 404 or 410, or the list has shifted too far: block, or restart at the first page and store records again."`
	Poll         config.Duration `yaml:"poll" reach:"none" default:"10s" min:"10ms" max:"24h" doc:"Pause after the last page."`
	Timeout      config.Duration `yaml:"timeout" reach:"none" default:"1m" min:"100ms" max:"1h" doc:"Time allowed for a request and its response."`
	MaxResponse  config.Size     `yaml:"max_response" reach:"none" default:"16MiB" min:"1KiB" max:"64MiB" doc:"Largest response body after decompression. A larger one blocks the stream."`
	Topic        string          `yaml:"topic" reach:"new_rows" default:"" pattern:"^([A-Za-z0-9_][A-Za-z0-9._-]{0,248})?$" form:"up to 249 letters, digits, dots, hyphens and underscores" doc:"Topic of the records. If empty, the stream's name is used."`
	Key          string          `yaml:"key" reach:"new_rows" default:"" doc:"Top-level field that becomes the record key, which twgd forget --key selects by."`
	RateLimit    float64         `yaml:"rate_limit" reach:"none" pernode:"true" default:"0" min:"0" doc:"Maximum records per second. 0 means no limit."`

	Token    string             `yaml:"token" reach:"none" pernode:"true" login:"true" default:"" secret:"true" doc:"Bearer token."`
	User     string             `yaml:"user" reach:"none" pernode:"true" login:"user" default:"" doc:"User for basic authentication."`
	Password string             `yaml:"password" reach:"none" pernode:"true" login:"true" default:"" secret:"true" doc:"Password for basic authentication."`
	OAuth2   oauth.Config       `yaml:"oauth2" reach:"none" pernode:"true" login:"true" doc:"The OAuth 2.0 client credentials flow."`
	Headers  []webclient.Header `yaml:"headers" reach:"new_rows" opaque:"true" doc:"Additional request headers, such as an API key."`
	TLS      webclient.TLS      `yaml:"tls" reach:"none" pernode:"true" doc:"Certificates for an https URL."`

	Body       string `yaml:"body" reach:"new_records" opaque:"true" default:"" secret:"true" doc:"JSON to send with POST, in which {watermark} and {page} are replaced. If empty, requests use GET."`
	LastRecord string `yaml:"last_record" reach:"new_records" default:"" doc:"With pages: cursor, the path of the token in a page's last record, such as id. Alternative to next."`
	FirstPage  string `yaml:"first_page" reach:"new_records" default:"" doc:"The number or token to send for the first page. If empty, pages: number starts at 1, and pages: cursor sends none."`
	Done       string `yaml:"done" reach:"new_records" default:"" doc:"Path of a boolean in a response that is true on the last page, such as end_of_stream. Alternative to more."`
}

// WatermarkConfig configures incremental polling.
type WatermarkConfig struct {
	Field    string          `yaml:"field" default:"" doc:"Path of a timestamp or a number in each record, such as updated_at."`
	Param    string          `yaml:"param" default:"" doc:"Query parameter that selects records at or after a value, such as since. Alternative to {watermark} in url or body."`
	Overlap  config.Duration `yaml:"overlap" default:"0s" min:"0s" max:"720h" doc:"How far before the highest timestamp each poll starts, to find records that appear late. Repeats are not stored."`
	PageSize int             `yaml:"page_size" default:"0" min:"0" doc:"With pages: watermark, the number of records in a full page. A full page of equal values is an error, because it hides later records."`
	Start    string          `yaml:"start" default:"" doc:"Timestamp or number to request until a record has been stored. Required with {watermark}."`
	Format   string          `yaml:"format" default:"" enum:"|rfc3339|unix|unix_ms" doc:"How to send a timestamp: in UTC with whole seconds, or as seconds or milliseconds since 1970. If empty, it is sent as the API wrote it."`
	Epoch    string          `yaml:"epoch" default:"" enum:"|s|ms" doc:"Unit of a numeric field that counts from 1970, which overlap and format need."`
}

// DeltaConfig configures polling by a delta link or a sync token.
type DeltaConfig struct {
	Field string `yaml:"field" default:"" doc:"Path of the link or token in the last page, such as /@odata.deltaLink or nextSyncToken."`
	Param string `yaml:"param" default:"" doc:"Query parameter for the token, such as syncToken. If empty, the field is used like next."`
}

func (c *Config) client() webclient.Options {
	return webclient.Options{Scheme: "http", URL: c.URL, Token: c.Token, User: c.User, Password: c.Password, OAuth2: c.OAuth2, Headers: c.Headers, TLS: c.TLS}
}

// paths are the parsed options that name fields.
type paths struct{ records, next, lastRecord, more, done, id, watermark, delta jsonpath.Path }

func (c *Config) paths(report sources.Report) paths {
	return paths{
		records:    jsonpath.Option("records", cmp.Or(c.Records, "."), report),
		next:       jsonpath.Option("next", c.Next, report),
		more:       jsonpath.Option("more", c.More, report),
		done:       jsonpath.Option("done", c.Done, report),
		lastRecord: jsonpath.Option("last_record", c.LastRecord, report),
		id:         jsonpath.Option("id", c.ID, report),
		watermark:  jsonpath.Option("watermark.field", c.Watermark.Field, report),
		delta:      jsonpath.Option("delta.field", c.Delta.Field, report),
	}
}

// flagged reports whether each response says if it is the last page.
func (c *Config) flagged() bool { return c.More != "" || c.Done != "" }

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	c.client().Check(report)
	c.paths(report)
	w, byWatermark := c.Watermark, c.Pages == "watermark"
	marked, paged, start := c.hasSlot(watermarkSlot), c.hasSlot(pageSlot), parseMark(w.Start)
	incremental := byWatermark || marked || w != WatermarkConfig{}
	_, notANumber := strconv.ParseUint(cmp.Or(c.FirstPage, "1"), 10, 31)
	for _, rule := range []struct {
		broken       bool
		key, problem string
	}{
		{c.Pages == "cursor" && c.Next == "" && c.LastRecord == "", "next", "missing required key: pages: cursor needs the path of the token in a response, or last_record"},
		{c.Next != "" && (byWatermark || c.counted()), "next", "applies only to pages: link and pages: cursor"},
		{c.LastRecord != "" && (c.Pages != "cursor" || c.Next != ""), "last_record", "applies only to pages: cursor, instead of next"},
		{c.Param != "" && (byWatermark || c.Pages == "link" || paged), "param", "applies only to pages: cursor, offset and number, without {page}"},
		{paged && (byWatermark || c.Pages == "link"), "pages", "must be cursor, offset or number, because url or body has {page}"},
		{c.FirstPage != "" && c.Pages != "cursor" && c.Pages != "number", "first_page", "applies only to pages: cursor and pages: number"},
		{c.Pages == "number" && notANumber != nil, "first_page", "must be a page number"},
		{c.More != "" && c.Done != "", "done", "more and done are mutually exclusive"},
		{c.Body != "" && !jsontext.Value(fillBody(c.Body, "0", "0", true)).IsValid(), "body", "must be JSON, apart from {watermark} and {page}"},
		{incremental && w.Field == "", "watermark.field", "missing required key: set the field that has a record's timestamp"},
		{incremental && w.Param == "" && !marked, "watermark.param", "missing required key: set the query parameter that takes the timestamp, or put {watermark} in url or body"},
		{marked && w.Start == "", "watermark.start", "missing required key: set the value of {watermark} for the first poll, such as 2000-01-01T00:00:00Z"},
		{w.Start != "" && !start.valid, "watermark.start", "must be an RFC 3339 timestamp or a number"},
		{start.valid && w.Format != "" && !w.convertible(start), "watermark.start", "must be a timestamp with a zone, such as 2000-01-01T00:00:00Z, because watermark.format converts it"},
		{w.Epoch != "" && w.Overlap == 0 && w.Format == "", "watermark.epoch", "applies only with watermark.overlap or watermark.format"},
		{byWatermark && w.PageSize == 0 && !c.flagged(), "watermark.page_size", "missing required key: without page_size or more, a full page of ties would look like the end"},
		{!byWatermark && w.PageSize != 0, "watermark.page_size", "applies only to pages: watermark"},
		{byWatermark && w.Overlap != 0, "watermark.overlap", "needs pages: link, cursor, offset or number, because the overlap may fill more than one page"},
		{c.Delta.Param != "" && c.Delta.Field == "", "delta.field", "missing required key: set the path of the token in the last page"},
		{c.Delta.Field != "" && (incremental || c.counted()), "delta.field", "applies only to pages: link and pages: cursor, without watermark"},
		{c.TrustOrder && (byWatermark || c.Delta.Field != ""), "trust_order", "applies only without delta and pages: watermark"},
	} {
		if rule.broken {
			report(rule.key, "", rule.problem)
		}
	}
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	d := sources.Description{Traits: sources.Traits{Kind: "rest", Replayable: true}, Position: sources.PositionInRaw, Passive: true}
	switch {
	case c.Pages == "watermark":
		d.Condition = "no record appears below the watermark"
	case c.Watermark.Field != "": // a token can hide an offset, and shifts can cancel each other
		d.Condition = "no record appears below the watermark, and no change during a poll shifts the pages"
	case c.Delta.Field != "":
		d.Condition = "the API's delta has each change once"
	default:
		d.Condition = "the list grows only at its end, and no deletion shifts the pages"
	}
	return d
}

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	o, err := newOrigin(c, deps)
	if err != nil {
		return nil, err
	}
	return o.source(deps), nil
}

func (o *origin) source(deps sources.Deps) sources.Source {
	// The cursor identifies the list, so that a mistake in the options can be corrected until a page is stored.
	return driver.New(o, driver.Options{Traits: o.Describe().Traits, ID: "default", Leased: true, Rate: o.RateLimit}, deps)
}

// Probe implements sources.Config. It reads the first page.
func (c *Config) Probe(ctx context.Context) error {
	o, err := newOrigin(c, sources.Deps{})
	if err != nil {
		return err
	}
	defer o.Close()
	first, err := o.fetch(ctx, position{})
	if err == nil {
		_, err = c.advance(position{}, first)
	}
	return err
}

// Reads implements sources.Config. Streams that poll one API do not affect each other.
func (c *Config) Reads() ([]string, string, []string, string) { return nil, "", nil, "" }

// Ranges implements sources.Config.
func (c *Config) Ranges(context.Context) (map[sources.Partition]sources.Span, error) {
	return nil, errors.ErrUnsupported
}
