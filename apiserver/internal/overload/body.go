package overload

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/sizeof"
)

// Limits on the contents of a body. Real jobs have more than 16 bytes per value, and few lists.
const (
	maxValues   = 131_072
	maxElements = 65_536
	// The limits of routes that accept more than api.DefaultMaxBody.
	maxBulkValues   = 524_288
	maxBulkElements = 131_072
)

const (
	maxReceived = 64 << 20  // bytes of the bodies that an agent holds
	maxDecoded  = 144 << 20 // estimated memory of those that it processes
	// maxEstimate caps the estimate for one body, so that two of the largest leave room for ordinary requests.
	maxEstimate = 64 << 20
	// unreservedBytes are read without a reservation. They are less than the buffers of a connection.
	unreservedBytes = 32 << 10

	// The estimated memory for a byte, a byte of HCL or YAML, a value, and in addition for a list element.
	byteCost, sourceCost, valueCost, elementCost = 12, 256, 512, 4096
)

// MeasureBody returns the size of a body, or an error if it exceeds the limits of a route that accepts maxBytes.
func MeasureBody(data []byte, maxBytes int64) (sizeof.JSONSize, error) {
	most := sizeof.JSONSize{Values: maxValues, Elements: maxElements}
	if maxBytes > api.DefaultMaxBody {
		most = sizeof.JSONSize{Values: maxBulkValues, Elements: maxBulkElements}
	}

	size, err := sizeof.JSON(data, most)
	if err != nil {
		return size, api.NewError(api.CodeTooLarge, "send less in one request", "the request body %s", err)
	}
	return size, nil
}

// Budget is the memory of one agent for request bodies, which all its listeners share.
//
// A request reserves memory twice: for its bytes before they arrive, and for its values before they are decoded. A slow
// sender therefore holds only the smaller amount.
type Budget struct{ received, decoded limit.Pool }

// NewBudget returns an unused budget.
func NewBudget() *Budget {
	return &Budget{received: limit.Pool{Size: maxReceived}, decoded: limit.Pool{Size: maxDecoded}}
}

// Reservation is the part of a budget that one request holds. It is not safe for concurrent use.
type Reservation struct {
	received, decoded limit.Claim
	wait              time.Duration
	refuse            func(error) error
}

// Reserve returns an empty reservation in the share of owner. It waits at most the given time for memory, and then
// returns what refuse makes of the error from package limit.
func (b *Budget) Reserve(owner string, wait time.Duration, refuse func(error) error) *Reservation {
	return &Reservation{
		received: limit.Claim{Pool: &b.received, Group: owner}, decoded: limit.Claim{Pool: &b.decoded, Group: owner},
		wait: wait, refuse: refuse,
	}
}

// Release returns the memory to the budget.
func (r *Reservation) Release() {
	r.received.Release()
	r.decoded.Release()
}

type contextKey struct{}

// WithReservation returns a context in which ReadBody and AdmitBody use r. Without one they reserve nothing.
func WithReservation(ctx context.Context, r *Reservation) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// ReservationFrom returns the reservation of a request, or nil.
func ReservationFrom(ctx context.Context) *Reservation {
	r, _ := ctx.Value(contextKey{}).(*Reservation)
	return r
}

// ReadBody reads a body of the given length, which is negative if it is unknown. The caller limits in to maxBytes.
// After an error, it returns the bytes that it has consumed.
func ReadBody(ctx context.Context, in io.Reader, length, maxBytes int64) ([]byte, error) {
	head, err := io.ReadAll(io.LimitReader(in, unreservedBytes))
	if err != nil || len(head) < unreservedBytes {
		return head, err
	}

	if length < unreservedBytes || length > maxBytes {
		length = maxBytes
	}
	if r := ReservationFrom(ctx); r != nil {
		if err := r.received.Grow(ctx, int(length), r.wait); err != nil {
			return head, r.refuse(err)
		}
	}

	data := append(make([]byte, 0, length+1), head...) // the extra byte lets in report its end
	for err == nil && len(data) < cap(data) {
		var n int
		n, err = in.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return data, err
}

// AdmitBody checks the limits of a body and reserves the memory to process it. It must precede all decoding.
func AdmitBody(ctx context.Context, rt *api.Route, data []byte) error {
	size, err := MeasureBody(TrimBOM(data), rt.MaxBody)
	r := ReservationFrom(ctx)
	if err != nil || r == nil {
		return err
	}

	estimate := len(data)*byteCost + size.Values*valueCost + size.Elements*elementCost
	switch rt.Name {
	case "job.parse", "job.convert", "job.generate": // a child process, in which a short file can expand
		estimate += maxEstimate/2 + len(data)*sourceCost
	case "acl.policy.put", "ingress.config.put":
		estimate += len(data) * sourceCost
	}

	if err := r.decoded.Grow(ctx, min(estimate, maxEstimate), r.wait); err != nil {
		return r.refuse(err)
	}
	return nil
}
