// Package kafkaconn connects to Kafka brokers for the source and the sink: addresses, TLS and SASL.
package kafkaconn

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/client/oauth"
	"github.com/stream-arrow/twgd/internal/client/tlsfiles"
	"github.com/stream-arrow/twgd/internal/config"
)

// TLSConfig configures encryption. Package config explains the tags.
type TLSConfig struct {
	Enabled    bool   `yaml:"enabled" default:"false" doc:"Connect with TLS. The files are reread for each new connection."`
	CAFile     string `yaml:"ca_file" default:"" doc:"PEM file of trusted CAs. If empty, the system CAs are used."`
	CertFile   string `yaml:"cert_file" default:"" doc:"PEM file of the client certificate."`
	KeyFile    string `yaml:"key_file" default:"" doc:"PEM file of the client's private key."`
	ServerName string `yaml:"server_name" default:"" doc:"Name to verify in broker certificates. If empty, the broker's host name is used."`
}

// SASLConfig configures authentication. It is part of the source's API and must stay comparable.
type SASLConfig struct {
	Mechanism  string         `yaml:"mechanism" default:"" enum:"|PLAIN|SCRAM-SHA-256|SCRAM-SHA-512|OAUTHBEARER|AWS_MSK_IAM|GSSAPI" doc:"SASL mechanism. Empty disables SASL."`
	Username   string         `yaml:"username" login:"user" default:"" doc:"SASL user name. For GSSAPI, the principal, such as twgd@EXAMPLE.COM."`
	Password   string         `yaml:"password" login:"true" default:"" secret:"true" doc:"SASL password. Prefer a file reference: ${file:/run/secrets/kafka}."`
	TokenFile  string         `yaml:"token_file" login:"true" default:"" doc:"For OAUTHBEARER: a file with the token, reread for each login."`
	OAuth2     oauth.Config   `yaml:"oauth2" login:"true" doc:"For OAUTHBEARER, instead of token_file: the client credentials flow."`
	Extensions string         `yaml:"extensions" default:"" doc:"For OAUTHBEARER: SASL extensions as name=value, separated by commas."`
	AWSProfile string         `yaml:"aws_profile" default:"" doc:"For AWS_MSK_IAM: a profile of the shared AWS configuration. If empty, the default credential chain is used."`
	Kerberos   KerberosConfig `yaml:"kerberos" doc:"For GSSAPI. The files are reread for each login."`
}

// KerberosConfig configures GSSAPI.
type KerberosConfig struct {
	Keytab      string `yaml:"keytab" default:"" doc:"Keytab of the principal; an alternative to password."`
	ConfigFile  string `yaml:"config_file" default:"" doc:"Kerberos configuration. If empty, the file in KRB5_CONFIG or /etc/krb5.conf is used."`
	ServiceName string `yaml:"service_name" default:"" doc:"Service name of the brokers (sasl.kerberos.service.name). If empty, it is kafka."`
}

// Mechanisms.
const (
	saslPlain    = "PLAIN"
	saslScram256 = "SCRAM-SHA-256"
	saslScram512 = "SCRAM-SHA-512"
	saslOAuth    = "OAUTHBEARER"
	saslAWS      = "AWS_MSK_IAM"
	saslKerberos = "GSSAPI"
)

// Check reports mistakes in the keys brokers, tls and sasl.
func (o Options) Check(report config.Report) {
	for i, b := range o.Brokers {
		if b != "" && (b.Host() == "" || strings.HasSuffix(string(b), ":0")) {
			report("brokers["+strconv.Itoa(i)+"]", string(b), "a broker address needs a host and a port above 0")
		}
	}
	o.TLS.check(report)
	o.SASL.check(report)
	if o.SASL.Mechanism == saslAWS && !o.TLS.Enabled {
		report("tls.enabled", "false", "must be true for AWS_MSK_IAM")
	}
}

func (t TLSConfig) check(report config.Report) {
	if !t.Enabled && (t.CAFile != "" || t.CertFile != "" || t.KeyFile != "" || t.ServerName != "") {
		report("tls.enabled", "false", "must be true when other tls keys are set")
	}
	t.files().Check(report)
}

func (t TLSConfig) files() tlsfiles.Files {
	return tlsfiles.Files{CA: t.CAFile, Cert: t.CertFile, Key: t.KeyFile, ServerName: t.ServerName}
}

func (s SASLConfig) check(report config.Report) {
	switch s.Mechanism {
	case "":
		if s.Username != "" || s.Password != "" {
			report("sasl.mechanism", "", "missing required key: credentials require one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512")
			return
		}
	case saslOAuth:
		s.checkOAuth(report)
	case saslAWS:
	default:
		s.checkUser(report)
	}
	s.checkUnused(report)
}

func (s SASLConfig) checkUser(report config.Report) {
	switch {
	case s.Username == "":
		report("sasl.username", "", "missing required key: "+s.Mechanism+" needs a user")
	case s.Mechanism != saslKerberos && s.Password == "":
		report("sasl.password", "", "missing required key: "+s.Mechanism+" needs a password")
	case s.Mechanism == saslKerberos && (s.Password == "") == (s.Kerberos.Keytab == ""):
		report("sasl.password", "", "GSSAPI needs either kerberos.keytab or password")
	}
}

func (s SASLConfig) checkOAuth(report config.Report) {
	if (s.TokenFile != "") == s.OAuth2.Given() {
		report("sasl.token_file", "", "OAUTHBEARER needs either token_file or oauth2")
	}
	s.OAuth2.Check("sasl.oauth2", report)
	if _, ok := parseExtensions(s.Extensions); !ok {
		report("sasl.extensions", "", "must be name=value pairs separated by commas, with unique names of letters only, other than auth")
	}
}

// checkUnused reports keys that the mechanism would ignore.
func (s SASLConfig) checkUnused(report config.Report) {
	only := func(mechanism, key string, given bool) {
		if given && s.Mechanism != mechanism {
			report("sasl."+key, "", "requires mechanism: "+mechanism)
		}
	}
	only(saslOAuth, "token_file", s.TokenFile != "")
	only(saslOAuth, "oauth2", s.OAuth2.Given())
	only(saslOAuth, "extensions", s.Extensions != "")
	only(saslAWS, "aws_profile", s.AWSProfile != "")
	only(saslKerberos, "kerberos", s.Kerberos != KerberosConfig{})
	if (s.Mechanism == saslOAuth || s.Mechanism == saslAWS) && s.Username+s.Password != "" {
		report("sasl.mechanism", s.Mechanism, "this mechanism takes no username or password")
	}
}

// extension is the syntax of RFC 7628, section 3.1.
var extension = regexp.MustCompile(`^([A-Za-z]+)=([\x20-\x7e]+)$`)

func parseExtensions(s string) (pairs map[string]string, ok bool) {
	if s == "" {
		return nil, true
	}
	pairs = map[string]string{}
	for pair := range strings.SplitSeq(s, ",") {
		m := extension.FindStringSubmatch(strings.TrimSpace(pair))
		if m == nil || m[1] == "auth" || pairs[m[1]] != "" {
			return nil, false
		}
		pairs[m[1]] = m[2]
	}
	return pairs, true
}

// InvalidTopic is the problem to report for a name that ValidTopic refuses.
const InvalidTopic = "invalid topic name: use up to 249 letters, digits, dots, hyphens and underscores"

// ValidTopic reports whether Kafka allows a topic with this name.
func ValidTopic(name string) bool {
	illegal := func(r rune) bool {
		return r != '.' && r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}
	return name != "" && len(name) <= 249 && name != "." && name != ".." && !strings.ContainsFunc(name, illegal)
}
