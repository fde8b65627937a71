package apiserver

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// decodeStrict decodes a request body from a user and rejects unknown fields.
func decodeStrict(data []byte, into any) error { return decode(data, into, true) }

// decodeLenient decodes a request body from another agent, which may run a newer version.
func decodeLenient(data []byte, into any) error { return decode(data, into, false) }

func decode(data []byte, into any, strict bool) error {
	if data = overload.TrimBOM(data); len(bytes.TrimSpace(data)) == 0 {
		data = []byte("{}")
	}
	// admitBody checks the route's own limits.
	if _, err := overload.MeasureBody(data, state.MaxAppliedBytes); err != nil {
		return err
	}

	dec := overload.NewDecoder(data, strict)
	if err := json.UnmarshalDecode(dec, into); err != nil {
		return badBody(err, reflect.TypeOf(into))
	}
	if _, err := dec.ReadToken(); !errors.Is(err, io.EOF) {
		return api.NewError(api.CodeInvalid, "", "the request body contains more than one JSON value")
	}
	return nil
}

// badBody converts a JSON decoding error into an API error.
func badBody(err error, t reflect.Type) *api.Error {
	if name, ok := overload.UnknownField(err); ok {
		return withCause(cause.UnknownField, api.NewError(api.CodeInvalid,
			listing.DidYouMean(wording.Nearest(name, listing.FieldNames(t))), "the body has an unknown field %q", name))
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return api.NewError(api.CodeInvalid, "", "the request body is not valid JSON: unexpected end of input")
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return api.NewError(api.CodeInvalid, "", "the request body is not valid JSON: %s at byte %d", syntax.Err,
			syntax.ByteOffset+1)
	}
	if mismatch, ok := errors.AsType[*json.SemanticError](err); ok {
		return api.NewError(api.CodeInvalid, "", "invalid request body: %s", describeMismatch(mismatch))
	}
	return api.NewError(api.CodeInvalid, "", "cannot decode the request body: %s", err)
}

// describeMismatch names a value that does not fit its field.
func describeMismatch(e *json.SemanticError) string {
	field := "value"
	if e.JSONPointer != "" {
		field = "field " + strings.Join(slices.Collect(e.JSONPointer.Tokens()), ".")
	}
	if e.Err != nil { // such as a number that is out of range
		return fmt.Sprintf("%s is not a valid %s: %s", field, e.GoType, e.Err)
	}

	kinds := map[jsontext.Kind]string{'t': "bool", 'f': "bool", '[': "list", '{': "map"}
	return fmt.Sprintf("%s is a %s, expected a %s", field, cmp.Or(kinds[e.JSONKind], e.JSONKind.String()), e.GoType)
}

// readBody applies the size and time limits to the request body. Unless the route is a stream, it also reads the body.
func (c *call) readBody() error {
	defer c.endUpload()
	if c.rt.MaxBody == 0 {
		return nil
	}
	if c.r.ContentLength > c.rt.MaxBody {
		return c.tooLarge()
	}
	// Leave r.Body in place, because net/http uses it to decide whether to send "100 Continue".
	c.in = &deadlineBody{ReadCloser: http.MaxBytesReader(c.w.ResponseWriter, c.r.Body, c.rt.MaxBody), c: c}
	if c.rt.Stream {
		return nil
	}
	var err error
	if c.body, err = overload.ReadBody(c.r.Context(), c.in, c.r.ContentLength, c.rt.MaxBody); err != nil {
		return c.bodyError(err)
	}
	return nil
}

func (c *call) tooLarge() *api.Error {
	return api.NewError(api.CodeTooLarge, "",
		"the body of %s %s must not exceed %d bytes", c.rt.Method, c.rt.Path, c.rt.MaxBody)
}

// bodyError converts an error from reading the request body into an API error.
func (c *call) bodyError(err error) error {
	var tooLarge *http.MaxBytesError
	var slow interface{ Timeout() bool }
	switch {
	case errors.Is(err, api.ErrBusy):
		return err
	case errors.As(err, &tooLarge):
		return c.tooLarge()
	case errors.As(err, &slow) && slow.Timeout():
		return api.NewError(api.CodeTimeout, "", "the request body did not arrive within %s", c.s.b.Limits.BodyTimeout)
	}
	return api.NewError(api.CodeInvalid, "", "the request body is incomplete")
}

// deadlineBody is a request body that must arrive within the body timeout plus a second per KiB. The time that
// the handler spends between reads does not count.
type deadlineBody struct {
	io.ReadCloser
	c      *call
	waited time.Duration
	read   int64
}

// Read sets the deadline and reads. At EOF it clears the deadline, which would otherwise cancel the request.
func (b *deadlineBody) Read(p []byte) (int, error) {
	left := b.c.s.b.Limits.BodyTimeout + time.Duration(b.read>>10)*time.Second - b.waited
	pause := b.c.s.b.Limits.BodyTimeout // limit each stall, even after a fast start
	if b.c.rt.Stream {
		pause = max(pause, streamStallTimeout)
	}
	if b.c.rt.Name == "stack.webhook" { // an anonymous sender must not occupy the route for hours
		left = min(left, b.c.rt.Timeout-time.Since(b.c.start))
	}

	start := time.Now()
	deadline := start.Add(min(left, pause))
	if err := b.c.w.rc.SetReadDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	b.waited += time.Since(start)

	if errors.Is(err, io.EOF) {
		if e := b.c.w.rc.SetReadDeadline(time.Time{}); e != nil && !errors.Is(e, http.ErrNotSupported) {
			return n, e
		}
	}
	return n, err
}
