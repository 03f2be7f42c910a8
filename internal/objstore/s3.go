package objstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"gocloud.dev/blob/s3blob"

	"github.com/stream-arrow/twgd/internal/client/awskeys"
)

// partSize is the size from which an object is uploaded in parts, and the size of each part except
// the last. S3 allows 10,000 parts, so the largest object has 156 GiB.
const partSize = 16 << 20

// s3Uploads writes to an S3 bucket. Its uploads are create-only, and report if their outcome is
// unknown.
//
// The client library retries failed requests and reports only the last attempt. So a refusal may
// follow an attempt that was executed but whose answer was lost, and a retry may return "exists"
// about our own object. Each upload therefore has an [outcome], in which the HTTP client below the
// library records every attempt that may have changed something. A failure after such an attempt is
// ErrUnknown.
type s3Uploads struct {
	client  *s3.Client
	bucket  string
	prefix  string
	timeout time.Duration

	encryption types.ServerSideEncryption
	kmsKey     *string

	sawVersion atomic.Bool // a response has carried a version id or a delete marker
}

func openS3(ctx context.Context, u *url.URL, opt Options) (Bucket, error) {
	q := u.Query()
	up := &s3Uploads{bucket: u.Host, timeout: opt.Timeout, encryption: types.ServerSideEncryption(q.Get("ssetype"))}
	if p := strings.Trim(u.Path, "/"); p != "" {
		up.prefix = p + "/"
	}
	if k := q.Get("kmskeyid"); k != "" {
		up.kmsKey = &k
	}
	cfg, err := s3Config(ctx, u.Query(), opt)
	if err != nil {
		return nil, &Error{Op: "open", Key: "s3://" + u.Host, Kind: ErrPermission, Err: err}
	}
	shared, leave := joinRemote(u, opt, network(cfg))
	cfg.HTTPClient = noting{&http.Client{Transport: shared.transport, CheckRedirect: noRedirect}, &up.sawVersion}
	up.client = s3.NewFromConfig(cfg, func(o *s3.Options) {
		if base := q.Get("endpoint"); base != "" {
			o.BaseEndpoint = &base
		}
		o.UsePathStyle, _ = strconv.ParseBool(q.Get("use_path_style"))
		o.DisableLogOutputChecksumValidationSkipped = true
		if credentials, ok := cfg.Credentials.(renewable); ok {
			o.APIOptions = append(o.APIOptions, expiryRetry{credentials}.install)
			if retryer, ok := o.Retryer.(aws.RetryerV2); ok {
				o.Retryer = retryerWithoutExpiry{retryer}
			}
		}
	})
	b, err := s3blob.OpenBucket(ctx, up.client, u.Host, nil)
	if err != nil {
		leave()
		return nil, &Error{Op: "open", Key: "s3://" + u.Host, Kind: ErrPermission, Err: err}
	}
	closeAll := func() error { defer leave(); return b.Close() }
	return &blobBucket{b: b, prefix: up.prefix, timeout: opt.Timeout, spool: opt.SpoolDir, s3: up, verdict: &shared.verdict, close: closeAll}, nil
}

// s3Config returns the region and credentials of a location. It changes q.
func s3Config(ctx context.Context, q url.Values, opt Options) (aws.Config, error) {
	base := q.Get("endpoint")
	for _, k := range []string{"endpoint", "use_path_style", "ssetype", "kmskeyid"} {
		q.Del(k)
	}
	cfg, err := awskeys.Load(ctx, q)
	if err != nil {
		return cfg, err
	}
	if cfg.Region == "" && base == "" {
		return cfg, errors.New("no region configured: add ?region=… to the location or set AWS_REGION")
	}
	if cfg.Region == "" {
		cfg.Region = "us-east-1" // the usual default of servers that ignore the region
	}
	if keys, ok := cfg.Credentials.(*awskeys.Keys); ok {
		cfg.Credentials = &credentialSource{keys: keys}
	}
	if opt.Credentials != nil {
		cfg.Credentials = givenCredentials{opt.Credentials, opt.Expired}
	}
	return cfg, nil
}

// network returns the library's own transport, which supports AWS_CA_BUNDLE.
func network(cfg aws.Config) *http.Transport {
	built, ok := cfg.HTTPClient.(*awshttp.BuildableClient)
	if !ok {
		built = awshttp.NewBuildableClient()
	}
	t := built.GetTransport()
	t.MaxIdleConnsPerHost = t.MaxIdleConns // readers of raw have some 30 requests under way at once
	return t
}

func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// outcome records if an attempt of an upload may have changed something. It belongs to one upload,
// whose requests run one after another.
type outcome struct{ maybe bool }

type outcomeKey struct{}

func withOutcome(ctx context.Context) (context.Context, *outcome) {
	o := &outcome{}
	return context.WithValue(ctx, outcomeKey{}, o), o
}

// noting is the HTTP client below the library. It sets the outcome.
type noting struct {
	client     *http.Client
	sawVersion *atomic.Bool
}

func (n noting) Do(r *http.Request) (*http.Response, error) {
	resp, err := n.client.Do(r)
	if o, ok := r.Context().Value(outcomeKey{}).(*outcome); ok && unclear(resp, err) {
		o.maybe = true
	}
	if err == nil && showsVersion(resp.Header) {
		n.sawVersion.Store(true)
	}
	return resp, err
}

// unclear reports whether an attempt may have changed something, or still may. It has not if it
// never reached the server or the server has refused it. Proxies return 408 for requests whose
// outcome they do not know. A 200 may still have an error in its body.
func unclear(resp *http.Response, err error) bool {
	if err != nil {
		return !neverSent(err)
	}
	return resp.StatusCode < 300 || resp.StatusCode >= 500 || resp.StatusCode == http.StatusRequestTimeout
}

// s3Kind classifies an error that does not concern the outcome of an upload.
func s3Kind(err error) error {
	code, status := answer(err)
	var credentials *credentialError
	switch {
	case errors.As(err, &credentials):
		return credentials.kind
	case code == "InvalidObjectState":
		return ErrArchived
	case code == "NoSuchKey" || code == "NotFound":
		return ErrNotFound
	case slices.Contains(refusals, code):
		return ErrPermission
	case status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusNotImplemented:
		return ErrPermission
	case status == http.StatusMovedPermanently || status == http.StatusTemporaryRedirect:
		return ErrPermission // another region, or another service altogether
	case badTLS(err):
		return ErrPermission
	}
	return nil
}

// refusals lists the error codes that an operator must fix.
var refusals = []string{
	"NoSuchBucket", "AccessDenied", "AccountProblem", "AllAccessDisabled", "AuthorizationHeaderMalformed", "ExpiredToken",
	"InvalidAccessKeyId", "InvalidBucketName", "InvalidToken", "KMS.AccessDeniedException", "KMS.DisabledException", "KMS.NotFoundException", "MethodNotAllowed",
	"NotImplemented", "PermanentRedirect", "SignatureDoesNotMatch", "Forbidden",
}

// answer returns the error code and the HTTP status that the server sent, if any.
func answer(err error) (code string, status int) {
	var api smithy.APIError
	if errors.As(err, &api) {
		code = api.ErrorCode()
	}
	var resp *awshttp.ResponseError
	if errors.As(err, &resp) {
		status = resp.HTTPStatusCode()
	}
	return code, status
}

func beyondEnd(err error) bool {
	code, status := answer(err)
	var response *serviceError
	if errors.As(err, &response) {
		status = response.status
	}
	return code == "InvalidRange" || status == http.StatusRequestedRangeNotSatisfiable
}

// put uploads an object in one request, or in parts if it has at least partSize bytes.
func (u *s3Uploads) put(ctx context.Context, op, key string, src source, m mode) error {
	ctx, o := withOutcome(ctx)
	var err error
	if src.size < partSize {
		err = u.putOne(ctx, key, src, m)
	} else {
		err = u.putParts(ctx, key, src, m)
	}
	return settled(op, key, o, err)
}

// settled classifies the result of an upload. "Exists" applies whatever happened before; see
// [Bucket.Create]. A 409 means that another conditional write was in flight: nothing was stored,
// and a retry finds out who has won.
func settled(op, key string, o *outcome, err error) error {
	if err == nil {
		return nil
	}
	code, status := answer(err)
	switch {
	case code == "PreconditionFailed" || status == http.StatusPreconditionFailed:
		return &Error{Op: op, Key: key, Kind: ErrExists}
	case o.maybe:
		return &Error{Op: op, Key: key, Kind: ErrUnknown, Err: err}
	}
	kind := s3Kind(err)
	if kind == ErrNotFound {
		kind = nil
	}
	return &Error{Op: op, Key: key, Kind: kind, Err: err}
}

func (u *s3Uploads) putOne(ctx context.Context, key string, src source, m mode) error {
	ctx, cancel := limit(ctx, u.timeout)
	defer cancel()
	_, err := u.client.PutObject(ctx, &s3.PutObjectInput{
		Bucket: &u.bucket, Key: aws.String(u.prefix + key), Body: io.NewSectionReader(src, 0, src.size),
		ContentLength: &src.size, ContentType: aws.String(contentType), IfNoneMatch: m.ifNoneMatch(),
		ServerSideEncryption: u.encryption, SSEKMSKeyId: u.kmsKey,
	})
	if err != nil {
		return withCause(ctx, err)
	}
	return nil
}

// ifNoneMatch returns the header that makes a write create-only.
func (m mode) ifNoneMatch() *string {
	if m == createOnly {
		return aws.String("*")
	}
	return nil
}

func (u *s3Uploads) delete(ctx context.Context, key string) error {
	_, err := u.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &u.bucket, Key: aws.String(u.prefix + key)})
	if code, _ := answer(err); code == "NoSuchKey" {
		return nil
	}
	if err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	return nil
}

// putParts uploads an object in parts. Nothing is visible before the completion. Only the
// completion is create-only, and only its outcome can be unknown.
func (u *s3Uploads) putParts(ctx context.Context, key string, src source, m mode) error {
	upload, err := u.sendParts(ctx, key, src)
	if err != nil {
		return err
	}
	return upload.finish(ctx, m)
}

func (u *s3Uploads) begin(ctx context.Context, key string) (id *string, err error) {
	ctx, cancel := limit(ctx, u.timeout)
	defer cancel()
	out, err := u.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket: &u.bucket, Key: aws.String(u.prefix + key), ContentType: aws.String(contentType),
		ChecksumAlgorithm: u.checksum(), ServerSideEncryption: u.encryption, SSEKMSKeyId: u.kmsKey,
	})
	if err != nil {
		return nil, withCause(ctx, err)
	}
	return out.UploadId, nil
}

// parallelParts is how many parts of one upload are sent at a time. They are read from the source as
// they are sent, and need no buffers.
const parallelParts = 4

// uploadParts sends the parts, each with its own timeout.
func (u *s3Uploads) uploadParts(ctx context.Context, key string, id *string, src source, part int64) (parts []types.CompletedPart, err error) {
	var offsets []int64
	for off := int64(0); off < src.size; off += part {
		offsets = append(offsets, off)
	}
	err = Ahead(ctx, parallelParts, parallelParts, offsets, func(int64) int64 { return 1 },
		func(ctx context.Context, off int64) (types.CompletedPart, error) {
			return u.uploadPart(ctx, key, id, int32(off/part+1), io.NewSectionReader(src, off, min(part, src.size-off)))
		}, func(p types.CompletedPart) error {
			parts = append(parts, p)
			return nil
		})
	return parts, err
}

func (u *s3Uploads) uploadPart(ctx context.Context, key string, id *string, n int32, body *io.SectionReader) (types.CompletedPart, error) {
	ctx, cancel := limit(ctx, u.timeout)
	defer cancel()
	out, err := u.client.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: &u.bucket, Key: aws.String(u.prefix + key), UploadId: id, PartNumber: &n,
		Body: body, ContentLength: aws.Int64(body.Size()), ChecksumAlgorithm: u.checksum(),
	})
	if err != nil {
		return types.CompletedPart{}, fmt.Errorf("part %d: %w", n, withCause(ctx, err))
	}
	return types.CompletedPart{
		ETag: out.ETag, PartNumber: &n, ChecksumCRC32: out.ChecksumCRC32, ChecksumCRC32C: out.ChecksumCRC32C,
		ChecksumCRC64NVME: out.ChecksumCRC64NVME, ChecksumSHA1: out.ChecksumSHA1, ChecksumSHA256: out.ChecksumSHA256,
	}, nil
}

// checksum returns the checksum algorithm of the parts. The upload must announce it at the
// beginning, because servers refuse parts with unannounced checksums, and the library announces
// none by itself. For servers without checksums set request_checksum_calculation=when_required.
func (u *s3Uploads) checksum() types.ChecksumAlgorithm {
	if u.client.Options().RequestChecksumCalculation == aws.RequestChecksumCalculationWhenRequired {
		return ""
	}
	return types.ChecksumAlgorithmCrc32
}

func (u *s3Uploads) complete(ctx context.Context, key string, id *string, parts []types.CompletedPart, m mode) error {
	ctx, cancel := limit(ctx, u.timeout)
	defer cancel()
	_, err := u.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: &u.bucket, Key: aws.String(u.prefix + key), UploadId: id, IfNoneMatch: m.ifNoneMatch(),
		MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	})
	if err != nil {
		return withCause(ctx, err)
	}
	return nil
}

// abort is best effort, and runs even if the caller's context has ended. The bucket's lifecycle
// rule for incomplete uploads removes what is left.
func (u *s3Uploads) abort(ctx context.Context, key string, id *string) error {
	ctx, cancel := limit(context.WithValue(context.WithoutCancel(ctx), outcomeKey{}, nil), u.timeout)
	defer cancel()
	_, err := u.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &u.bucket, Key: aws.String(u.prefix + key), UploadId: id})
	return err
}

// neverSent reports whether a request has failed before there was a connection.
func neverSent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" || badTLS(err)
}

// badTLS reports whether the TLS handshake has failed.
func badTLS(err error) bool {
	var cert *tls.CertificateVerificationError
	var record tls.RecordHeaderError
	return errors.As(err, &cert) || errors.As(err, &record)
}
