package logexport

import (
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"time"

	collogs "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// maxRetryAfter keeps one wrong response from stopping the delivery permanently.
const maxRetryAfter = 10 * time.Minute

var errNotOTLP = errors.New("the endpoint responds, but not as an OTLP receiver; check its port and path")

type response struct {
	status int
	header http.Header
	body   []byte
}

func (r response) mediaType() string {
	media, _, _ := mime.ParseMediaType(r.header.Get("Content-Type")) // "" if it is invalid
	return media
}

// decode reads a response with a successful status. Some receivers send no body, or JSON.
func (r response) decode() (*collogs.ExportLogsPartialSuccess, error) {
	var out collogs.ExportLogsServiceResponse
	valid := len(r.body) == 0
	switch r.mediaType() {
	case mediaProtobuf, "application/protobuf":
		valid = proto.Unmarshal(r.body, &out) == nil
	case "application/json":
		valid = valid || protojson.Unmarshal(r.body, &out) == nil
	}

	if !valid {
		return nil, errNotOTLP
	}
	return out.GetPartialSuccess(), nil
}

// retryAfter returns the delay that the response asks for, or 0.
func (r response) retryAfter(now time.Time) time.Duration {
	var wait time.Duration
	value := r.header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		wait = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(value); err == nil {
		wait = at.Sub(now)
	}
	return min(max(wait, 0), maxRetryAfter)
}

// refusal is a response that does not accept all records.
type refusal struct {
	status     int
	retryAfter time.Duration
	detail     string // the receiver's message
}

// ofContent reports whether the records may be the cause. The OpenTelemetry Collector uses 500 for permanent errors.
func (r *refusal) ofContent() bool {
	switch r.status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity,
		http.StatusInternalServerError:
		return r.retryAfter == 0
	}
	return false
}

// Error implements error.
func (r *refusal) Error() string {
	var advice string
	switch {
	case r.status == http.StatusOK:
		advice = ", but dropped some lines; the agent's log has its message"
	case r.status/100 == 3:
		advice = "; redirects are not followed, so set the final URL"
	case r.status == http.StatusUnauthorized, r.status == http.StatusForbidden:
		advice = "; check the headers"
	case r.status == http.StatusNotFound, r.status == http.StatusMethodNotAllowed:
		advice = "; check the path, which usually ends in /v1/logs"
	case r.detail != "":
		advice = "; the agent's log has its message"
	}
	return fmt.Sprintf("the receiver responded with %d %s%s", r.status, http.StatusText(r.status), advice)
}
