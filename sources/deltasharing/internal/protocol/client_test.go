package protocol

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/test/sharinglab"
)

// expectError also checks whether the error asks for an operator.
func expectError(t *testing.T, err error, want string, blocked bool) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), sharinglab.Secret) ||
		blocked != (fmt.Sprintf("%T", err) == fmt.Sprintf("%T", driver.Blocked(err))) {
		t.Errorf("got %T %[1]v, want %q, blocked %v", err, want, blocked)
	}
}

// answering returns a client of a server that gives one answer to everything.
func answering(t *testing.T, answer http.HandlerFunc) (*Client, *sharinglab.Server) {
	s := sharinglab.Start(t)
	s.Set(sharinglab.Behavior{Intercept: func(w http.ResponseWriter, r *http.Request) bool { answer(w, r); return true }})
	return New(s.Profile(), sharinglab.Table, nil), s
}

func TestProfiles(t *testing.T) {
	const endpoint = `"endpoint":"https://h.invalid/ds/"`
	for text, want := range map[string]string{
		"\ufeff" + `{"shareCredentialsVersion":1,` + endpoint + `,"bearerToken":"s3cr3t"}`:              "",
		`{"shareCredentialsVersion":"2","type":"bearer_token",` + endpoint + `,"bearerToken":"s3cr3t"}`: "",
		`s3cr3t`:                               "invalid JSON at byte 1",
		`{"shareCredentialsVersion":"s3cr3t"}`: "use the file as the provider issued it",
		`{"shareCredentialsVersion":3}`:        "must be 1 or 2",
		`{"shareCredentialsVersion":1,"endpoint":"https://u:s3cr3t@h"}`:                                            "endpoint must be",
		`{"shareCredentialsVersion":1,` + endpoint + `}`:                                                           "bearerToken is missing",
		`{"shareCredentialsVersion":2,"type":"basic",` + endpoint + `}`:                                            "type must be",
		`{"shareCredentialsVersion":2,"type":"oauth_client_credentials",` + endpoint + `,"clientSecret":"s3cr3t"}`: "tokenEndpoint must be",
	} {
		if p, err := parseProfile([]byte(text)); want != "" {
			expectError(t, err, want, false)
		} else if err != nil || p.Endpoint != "https://h.invalid/ds" || p.BearerToken != "s3cr3t" {
			t.Errorf("%s: %+v, %v", text, p, err)
		}
	}
	if got := (profile{Expiration: "2021-11-12T00:12:29.0Z"}).renewal(time.Now()); !strings.Contains(got, "expired at 2021-11-12T00:12:29Z") {
		t.Error(got)
	}
}

func TestOAuth(t *testing.T) {
	s := sharinglab.Start(t)
	if err := sharinglab.Commit(s.Dir); err != nil {
		t.Fatal(err)
	}
	path := s.OAuthProfile()
	c := New(path, sharinglab.Table, nil)
	for i, token := range []string{"a", "a", "b"} {
		s.SetToken(token)
		if _, err := c.Version(t.Context()); err != nil || s.Counts().Tokens != max(i, 1) {
			t.Fatalf("request %d: %v, %+v", i, err, s.Counts())
		}
	}
	text, _ := os.ReadFile(path)
	os.WriteFile(path, []byte(strings.Replace(string(text), sharinglab.ClientSecret, "other-"+sharinglab.Secret, 1)), 0o600)
	_, err := c.Version(t.Context())
	expectError(t, err, "the issuer refused the credentials", true)
}

func TestStatuses(t *testing.T) {
	for status, blocked := range map[int]bool{307: true, 400: true, 401: true, 403: true, 404: true, 408: false, 429: false, 500: false, 503: false} {
		c, s := answering(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/elsewhere" {
				t.Error("the token followed a redirect")
			} else if r.Header.Get("Authorization") != "" {
				w.Header().Set("Location", "/elsewhere")
			}
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"message": "%s X-Amz-Signature=s3cr3t"}`, r.Header.Get("Authorization"))
		})
		_, err := c.Version(t.Context())
		expectError(t, err, fmt.Sprint("HTTP ", status), blocked)
		_, err = c.Download(t.Context(), s.Endpoint()+"?sig=s3cr3t", 1, 0, 1)
		expectError(t, err, fmt.Sprint("HTTP ", status), blocked)
	}
}

func TestIncompleteListings(t *testing.T) {
	pages := 0
	for want, answer := range map[string]http.HandlerFunc{
		"unexpected EOF": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "9999")
			io.WriteString(w, head+presentLine)
		},
		"no endStreamAction": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Transfer-Encoding", "identity") // the body ends with the connection
			io.WriteString(w, head+presentLine)
		},
		"the table changed between two pages": func(w http.ResponseWriter, _ *http.Request) {
			pages++
			w.Header().Set(versionHeader, fmt.Sprint(pages))
			io.WriteString(w, head+`{"endStreamAction":{"nextPageToken":"a"}}`)
		},
		"do not end": func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, head+`{"endStreamAction":{"nextPageToken":"a"}}`)
		},
	} {
		c, _ := answering(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set(versionHeader, "1"); answer(w, r) })
		_, err := c.List(t.Context(), Query{}, func(File) error { return nil })
		expectError(t, err, want, want == "do not end")
	}
}

func TestDownloads(t *testing.T) {
	c, s := answering(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(fmt.Sprint(r.Header), sharinglab.Secret) {
			t.Errorf("the file host received %v", r.Header)
		}
		switch name := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]; name {
		case "ranges":
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader("01234"))
		case "whole":
			io.WriteString(w, "01234")
		case "moved":
			http.Redirect(w, r, "ranges", http.StatusTemporaryRedirect)
		case "short":
			w.Header().Set("Content-Length", "5")
			io.WriteString(w, "012")
		case "shifted":
			w.Header().Set("Content-Range", "bytes 0-1/5")
			w.WriteHeader(http.StatusPartialContent)
		default:
			panic(http.ErrAbortHandler)
		}
	})
	for name, want := range map[string]string{"ranges": "", "whole": "", "moved": "", "short": "incomplete", "shifted": "another range", "closed": "unreachable"} {
		if data, err := c.Download(t.Context(), s.Endpoint()+name+"?sig=s3cr3t", 5, 2, 2); want != "" {
			expectError(t, err, want, false)
		} else if string(data) != "23" {
			t.Errorf("%s: %q, %v", name, data, err)
		}
	}
	_, err := c.Download(t.Context(), "s3://bucket/a?sig=s3cr3t", 5, 2, 2)
	expectError(t, err, "only access by signed URLs", true)
}

func TestSilentHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := sharinglab.New(t.TempDir(), t.Error)
		s.Set(sharinglab.Behavior{Intercept: func(_ http.ResponseWriter, r *http.Request) bool { <-r.Context().Done(); return true }})
		_, err := New(s.Profile(), sharinglab.Table, s).Download(t.Context(), "http://files.invalid/a?sig=s3cr3t", 1, 0, 1)
		expectError(t, err, "no data for 1m0s", false)
	})
}
