// Package diagnosis reduces the error of a store or a sink to its cause and the next step, for the first line of the status.
package diagnosis

import (
	"errors"
	"io/fs"
	"net"
	"net/http"
	"regexp"
	"strings"
	"syscall"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// The errors of the S3 client, the Postgres sink and the catalog client have these methods.
type (
	coded interface {
		error
		ErrorCode() string
		ErrorMessage() string
	}
	answered interface {
		error
		HTTPStatusCode() int
	}
	sqlError interface {
		error
		SQLState() string
	}
	diagnosed interface {
		error
		Diagnosis() string
	}
)

// IsDenied reports whether a store or a database has refused access.
func IsDenied(err error) bool {
	failed, ofDatabase := errors.AsType[sqlError](err)
	return errors.Is(err, objstore.ErrPermission) || ofDatabase && (failed.SQLState() == "42501" || strings.HasPrefix(failed.SQLState(), "28"))
}

// Of returns "cause; next step" for an ordinary incident, and otherwise "". The text names no object or request,
// so it is equal for all attempts and nodes.
func Of(err error) string {
	if failed, ok := errors.AsType[sqlError](err); ok {
		return ofPostgres(failed.SQLState())
	}
	if failed, ok := errors.AsType[*net.DNSError](err); ok {
		return "cannot resolve " + failed.Name + "; check the name and DNS"
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" && failed.Addr != nil {
		return "cannot connect to " + failed.Addr.String() + "; check the server and the network"
	}
	if failed, ok := errors.AsType[*objstore.Error](err); ok {
		return ofStore(failed)
	}
	if failed, ok := errors.AsType[diagnosed](err); ok {
		return failed.Diagnosis()
	}
	return ""
}

func ofPostgres(state string) string {
	switch {
	case strings.HasPrefix(state, "28"):
		return "login refused; correct the dsn, the password or the role, and run `twgd reload`"
	case state == "42501":
		return "permission denied; `twgd validate --connect` checks the grants"
	case state == "53100":
		return "the database's disk is full; free space there"
	case state == "53300":
		return "too many connections; raise the server's limit, or lower the sink's max_connections"
	}
	return ""
}

// keyPrivilege finds the privilege for an encryption key in a denial. S3 gives it the same code as its own.
var keyPrivilege = regexp.MustCompile(`\bkms:[A-Z]\w+`)

func ofStore(err *objstore.Error) string {
	var code, message string
	if failed, ok := errors.AsType[coded](err); ok {
		code = failed.ErrorCode()
		message = failed.ErrorMessage()
	}
	response, responded := errors.AsType[answered](err)
	switch {
	case err.Privilege != "":
		return "access denied; check " + strings.Join(append(keyPrivilege.FindAllString(message, 1), err.Privilege), " and ")
	case objstore.NoSuchBucket(err):
		return "the bucket does not exist; create it, or correct the location"
	case code == "ExpiredToken" || code == "InvalidAccessKeyId" || code == "InvalidToken" || code == "SignatureDoesNotMatch":
		return "the credentials are refused (" + code + "); renew them"
	case responded && response.HTTPStatusCode() >= http.StatusInternalServerError && err.Kind != objstore.ErrPermission:
		return "the store is failing or throttling; check its health"
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		return "no space left on the disk; free some, or enlarge it"
	case errors.Is(err, syscall.EROFS):
		return "read-only file system; check the disk and its mount"
	case errors.Is(err, fs.ErrPermission):
		return "permission denied; check the directory's owner and mode"
	}
	return ""
}
