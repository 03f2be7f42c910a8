package tables

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// SecretConfig is a key for the function hmac.
type SecretConfig struct {
	Name  string        `yaml:"name" required:"set the secret's name" pattern:"^[a-z_][a-z0-9_]{0,62}$" form:"up to 63 of a-z, 0-9 and _, not starting with a digit" example:"pii" doc:"Name in queries, as in hmac(email, secret('pii'), 'sha256')."`
	Value config.Secret `yaml:"value" required:"set the key" secret:"true" pattern:"^[\\s\\S]{16,}$" form:"at least 16 characters" example:"${PII_KEY:-at-least-16-characters}" doc:"The key. Plans record only its fingerprint. After a change, keep the earlier key under another name while its records may be written or audited again."`
}

// Fingerprint identifies the key without revealing it. It is empty for a command that does not load secrets.
func (c SecretConfig) Fingerprint() string {
	if c.Value == "" {
		return ""
	}
	mac := hmac.New(sha256.New, []byte(c.Value))
	mac.Write([]byte("twgd plan"))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

func (d Definitions) secretNames() []string {
	return namesOf(d.Secrets, func(s SecretConfig) string { return s.Name })
}

func (d Definitions) checkSecrets(report config.Report) {
	for i, s := range d.Secrets {
		if s.Name != "" && slices.Index(d.secretNames(), s.Name) < i {
			report(fmt.Sprintf("secrets[%d].name", i), "", "another secret already has this name")
		}
	}
}

// storedSecret is what a plan records of a secret.
type storedSecret struct {
	Name        string `json:"name"`
	Fingerprint string `json:"fingerprint"`
}

// describeSecrets returns the configured secrets that a query names, for a plan.
func (d Definitions) describeSecrets(q *sql.Query) (all []storedSecret) {
	for _, s := range d.Secrets {
		if q.UsesSecret(s.Name) {
			all = append(all, storedSecret{s.Name, s.Fingerprint()})
		}
	}
	slices.SortFunc(all, func(a, b storedSecret) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// secretsOf returns the keys that a table was recorded with, by its names for them. It finds them by their
// fingerprints, so a key that has been replaced is never taken for its successor.
func (d Definitions) secretsOf(t storedTable) (map[string]string, error) {
	keys := map[string]string{}
	for _, stored := range t.Secrets {
		i := slices.IndexFunc(d.Secrets, func(s SecretConfig) bool { return s.Value != "" && s.Fingerprint() == stored.Fingerprint })
		if stored.Fingerprint == "" {
			return nil, fmt.Errorf("table %s needs the secret %s; set its variable or file", t.Name, stored.Name)
		} else if i < 0 {
			return nil, blocked("earlier records of table %s need the key that the secret %s had before (fingerprint %s); add that key to secrets under another name, %s",
				t.Name, stored.Name, stored.Fingerprint, rebuildAdvice)
		}
		keys[stored.Name] = string(d.Secrets[i].Value)
	}
	return keys, nil
}
