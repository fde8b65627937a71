package csi

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/internal/redact"
)

// maxMessage limits a plugin's error message, which may include the whole output of a command.
const maxMessage = 1000

// Error is a failed call.
type Error struct {
	Method  string // such as "NodeStageVolume"
	Code    codes.Code
	Message string
}

// Error returns a message such as "NodeStageVolume: NotFound: no such volume".
func (e *Error) Error() string { return fmt.Sprintf("%s: %s: %s", e.Method, e.Code, e.Message) }

func newError(method string, code codes.Code, format string, args ...any) *Error {
	return &Error{Method: method, Code: code, Message: fmt.Sprintf(format, args...)}
}

// Code returns the gRPC code of an error of this package: codes.OK for nil, and codes.Unknown for any other error.
func Code(err error) codes.Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	if err == nil {
		return codes.OK
	}
	return codes.Unknown
}

// Permanent reports whether the specification forbids repeating the call unchanged. Other failed calls should be
// repeated with exponential backoff.
func Permanent(err error) bool {
	switch Code(err) {
	case codes.InvalidArgument, codes.AlreadyExists, codes.OutOfRange, codes.Unimplemented, codes.PermissionDenied,
		codes.Unauthenticated:
		return true
	}
	return false
}

// Uncertain reports whether a failed call may still be in progress or may have taken effect. It must then be repeated
// until its outcome is known, or be undone.
func Uncertain(err error) bool {
	switch Code(err) {
	case codes.Canceled, codes.DeadlineExceeded, codes.Unavailable, codes.Aborted, codes.Unknown,
		codes.ResourceExhausted: // gRPC also returns this for a response that is too large
		return true
	}
	return false
}

// NotFound reports whether the plugin does not know the volume, snapshot or node.
func NotFound(err error) bool { return Code(err) == codes.NotFound }

// sanitize turns a plugin's message into one line of limited length without secrets.
func sanitize(message string, secrets []string) string {
	var set redact.Set
	set.Add(secrets...)
	message = strings.Join(strings.Fields(set.Hide(message)), " ")
	if len(message) > maxMessage { // the cause is usually at the end
		message = message[:maxMessage/2] + " … " + message[len(message)-maxMessage/2:]
	}
	return strings.ToValidUTF8(message, "")
}
