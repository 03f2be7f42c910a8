package diagnosis

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/smithy-go"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/objstore"
)

func TestOrdinaryIncidentsHaveACauseAndANextStep(t *testing.T) {
	stored := func(err error) error { return &objstore.Error{Op: "create", Key: "logs/1.avro", Err: err} }
	for want, err := range map[string]error{
		"access denied; check s3:PutObject":  &objstore.Error{Key: "logs/1.avro", Privilege: "s3:PutObject"},
		"check kms:Decrypt and s3:GetObject": &objstore.Error{Privilege: "s3:GetObject", Err: &smithy.GenericAPIError{Message: "not authorized to perform: kms:Decrypt on resource"}},
		"the bucket does not exist; ":        stored(&smithy.GenericAPIError{Code: "NoSuchBucket"}),
		"(ExpiredToken); renew":              stored(&smithy.GenericAPIError{Code: "ExpiredToken"}),
		"no space left on the disk; ":        stored(syscall.ENOSPC),
		"cannot resolve db.test; ":           &net.OpError{Op: "dial", Err: &net.DNSError{Name: "db.test"}},
		"login refused; ":                    &pgconn.PgError{Code: "28P01"},
	} {
		if got := Of(fmt.Errorf("commit: %w", err)); !strings.Contains(got, want) || strings.Contains(got, "avro") {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
	for _, err := range []error{nil, errors.New("access denied"), stored(syscall.EIO), &pgconn.PgError{Code: "42P01"}} {
		if got := Of(err); got != "" {
			t.Errorf("%v is taken for %q", err, got)
		}
	}
}
