package objstore

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/stream-arrow/twgd/internal/client/awskeys"
)

// renewable are credentials that can be replaced before their stated expiry.
type renewable interface {
	aws.CredentialsProvider
	// discard makes Retrieve stop returning a session token that S3 has rejected, if a newer one can be had.
	discard(ctx context.Context, token string)
}

// expiryRetry repeats a request once, with renewed credentials, if S3 says that its session token has expired.
// That happens if the clocks differ, or if the credentials came without an expiry.
type expiryRetry struct{ credentials renewable }

// install wraps the SDK's retry loop, which gets the credentials for each attempt.
func (m expiryRetry) install(stack *middleware.Stack) error {
	return stack.Finalize.Insert(m, "Retry", middleware.Before)
}

// ID implements middleware.FinalizeMiddleware.
func (expiryRetry) ID() string { return "ExpiryRetry" }

// HandleFinalize implements middleware.FinalizeMiddleware.
func (m expiryRetry) HandleFinalize(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleFinalize(ctx, in)
	token := expiredToken(err)
	if token == "" {
		return out, metadata, err
	}
	m.credentials.discard(ctx, token)
	renewed, renewErr := m.credentials.Retrieve(ctx)
	if renewErr != nil {
		return out, metadata, renewErr
	}
	request, ok := in.Request.(*smithyhttp.Request)
	if !ok || renewed.SessionToken == token || request.RewindStream() != nil {
		return out, metadata, err
	}
	return next.HandleFinalize(ctx, in)
}

// retryerWithoutExpiry leaves expired tokens to expiryRetry. The SDK cannot renew our credentials, so it
// would pause and send the same token again.
type retryerWithoutExpiry struct{ aws.RetryerV2 }

// IsErrorRetryable implements aws.Retryer.
func (r retryerWithoutExpiry) IsErrorRetryable(err error) bool {
	code, _ := answer(err)
	return !awskeys.IsExpiry(code) && r.RetryerV2.IsErrorRetryable(err)
}

// expiredToken returns the session token whose expiry has failed a request, or "" after any other result.
func expiredToken(err error) string {
	if err == nil {
		return ""
	}
	code, _ := answer(err)
	failed, ok := errors.AsType[*awshttp.ResponseError](err)
	if !ok || !awskeys.IsExpiry(code) || failed.Response.Request == nil {
		return ""
	}
	return failed.Response.Request.Header.Get("X-Amz-Security-Token")
}
