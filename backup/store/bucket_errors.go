package store

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
)

var remedies = map[error]string{
	ErrLocation:    "check the URL and the region, and that the bucket exists",
	ErrCredentials: "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and that the key may list and read objects",
	ErrUnreachable: "check the URL, the network and the storage service",
	ErrFull:        "raise its quota, or keep fewer backups",
	ErrThrottled:   "set an upload limit, or back up less often",
	ErrReadOnly:    "allow the key to write and delete objects",
	ErrRange:       "verify the backups",
}

// explain adds the cause to an error of the client. denied is the cause if the server denies access.
func (b *bucket) explain(ctx context.Context, name string, err, denied error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w: %s: %w; check the URL, or give the certificate of its CA", ErrLocation, b, untrusted)
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the URL of the object
	}

	res, responded := errors.AsType[minio.ErrorResponse](err)
	switch {
	case !responded:
		return fmt.Errorf("%w: %s: %w; %s", ErrUnreachable, b, err, remedies[ErrUnreachable])
	case res.Code == minio.NoSuchKey:
		return fmt.Errorf("%s/%s: %w", b, name, fs.ErrNotExist)
	case res.Code == "RequestTimeTooSkewed":
		return fmt.Errorf("%w: the clock of %s differs from this machine's; synchronize them", ErrCredentials, b)
	}

	cause := causeOf(res, denied)
	remedy := remedies[cause]
	if errors.Is(cause, ErrLocation) {
		remedy += b.pathStyleHint()
	}
	return fmt.Errorf("%w: %s responds %.200q; %s", cause, b, strings.TrimSpace(res.Code+" "+res.Message), remedy)
}

func causeOf(res minio.ErrorResponse, denied error) error {
	switch res.Code {
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		return ErrCredentials
	case "QuotaExceeded", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded", "StorageLimitExceeded":
		return ErrFull
	case "SlowDown", "SlowDownRead", "SlowDownWrite", "RequestLimitExceeded", "Throttling":
		return ErrThrottled
	case "RequestTimeout", "IncompleteBody", "OperationAborted", "BadDigest", "XAmzContentSHA256Mismatch":
		return ErrUnreachable
	}

	switch res.StatusCode {
	case http.StatusUnauthorized:
		return ErrCredentials
	case http.StatusForbidden:
		return denied
	case http.StatusInsufficientStorage:
		return ErrFull
	case http.StatusTooManyRequests:
		return ErrThrottled
	case http.StatusRequestedRangeNotSatisfiable:
		return ErrRange
	}
	if res.StatusCode >= http.StatusInternalServerError || res.StatusCode == http.StatusRequestTimeout {
		return ErrUnreachable
	}
	return ErrLocation
}
