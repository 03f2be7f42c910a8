package rest

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A link often repeats the request, with any key in it, and links are stored. So a stored link has
// placeholders for the path segments and parameters that it shares with the configured URL, and
// no parameter whose value is a credential.
const placeholder = "{}"

// smallNumber is never masked: a stored page number is valid only with its page size, even if the
// configured one has changed.
var smallNumber = regexp.MustCompile(`^[0-9]{1,6}$`)

// maxNext bounds a link or a token.
const maxNext = 16 << 10

// maskLink returns a link's path and query, as they are stored.
func maskLink(link, configured *url.URL, secrets []string) string {
	segments, own := strings.Split(link.EscapedPath(), "/"), strings.Split(configured.EscapedPath(), "/")
	for i := range min(len(segments), len(own)) {
		if segments[i] == own[i] && own[i] != "" {
			segments[i] = placeholder
		}
	}
	var params []string
	fixed := configured.Query()
	for param := range strings.SplitSeq(link.RawQuery, "&") {
		key, name, value := splitParam(param)
		switch {
		case smallNumber.MatchString(value):
			params = append(params, param)
		case fixed.Has(name) && fixed.Get(name) == value:
			params = append(params, key+"="+placeholder)
		case !slices.Contains(secrets, value):
			params = append(params, strings.ReplaceAll(param, placeholder, "%7B%7D"))
		}
	}
	return strings.Join(segments, "/") + "?" + strings.Join(params, "&")
}

// unmaskLink returns the URL of a stored link. It drops parameters that the configured URL no longer has.
func unmaskLink(masked string, configured *url.URL) (*url.URL, error) {
	path, query, _ := strings.Cut(masked, "?")
	segments, own := strings.Split(path, "/"), strings.Split(configured.EscapedPath(), "/")
	for i := range min(len(segments), len(own)) {
		if segments[i] == placeholder {
			segments[i] = own[i]
		}
	}
	var params []string
	fixed := configured.Query()
	for param := range strings.SplitSeq(query, "&") {
		if key, name, _ := splitParam(param); param != key+"="+placeholder {
			params = append(params, param)
		} else if fixed.Has(name) {
			params = append(params, key+"="+url.QueryEscape(fixed.Get(name)))
		}
	}
	u := url.URL{Scheme: configured.Scheme, Host: configured.Host, RawPath: strings.Join(segments, "/"), RawQuery: strings.Join(params, "&")}
	var err error
	if u.Path, err = url.PathUnescape(u.RawPath); err != nil {
		return nil, fmt.Errorf("the link in raw's cursor is corrupt: %w", err)
	}
	return &u, nil
}

// splitParam returns a parameter's name as written, and its decoded name and value.
func splitParam(param string) (key, name, value string) {
	key, text, _ := strings.Cut(param, "=")
	name, nameErr := url.QueryUnescape(key)
	value, valueErr := url.QueryUnescape(text)
	if nameErr != nil || valueErr != nil {
		return key, key, text
	}
	return key, name, value
}
