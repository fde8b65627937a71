package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// The memory that one buffered body uses before it continues on disk.
const defaultBodyMemory, maxBodyMemory = 1 << 20, 16 << 20

var errTooLarge = errors.New("the body exceeds the route's limit")

// buffering returns a middleware that limits the size of bodies. A body of known length is checked and then streamed.
// Any other is held until it is complete. If the node has no space left to hold it, it is streamed too, and aborted at
// the limit.
func buffering(b *state.RouteBuffering) middleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			r := requestOf(w)
			body := r.newSpool(min(cmp.Or(b.MemRequest, defaultBodyMemory), maxBodyMemory), maxSpoolDisk)
			defer body.Close()
			switch err := bufferRequest(r, req, body, cmp.Or(b.MaxRequest, math.MaxInt64)); {
			case errors.Is(err, errTooLarge):
				writeStatus(w, http.StatusRequestEntityTooLarge,
					fmt.Sprintf("the request body is larger than %d bytes", b.MaxRequest))
			case err != nil && r.paced.slowBody.Load():
				writeStatus(w, http.StatusRequestTimeout, "the request body arrived too slowly")
			case err != nil:
				writeStatus(w, http.StatusBadRequest, "the request body is incomplete")
			case b.MaxResponse == 0 || req.Method == http.MethodHead:
				next.ServeHTTP(w, req)
			default:
				held := r.newSpool(min(cmp.Or(b.MemResponse, defaultBodyMemory), maxBodyMemory), maxSpoolDisk)
				defer held.Close()
				(&limitedResponse{ResponseWriter: w, limit: b.MaxResponse, held: held}).serve(next, req)
			}
		})
	}
}

// bufferRequest reads a request body of unknown length into a spool, and replaces the request's body.
func bufferRequest(r *request, req *http.Request, body *spool, limit int64) error {
	if req.ContentLength > limit {
		return errTooLarge
	}
	if req.ContentLength >= 0 {
		return nil
	}
	if strings.HasPrefix(req.Header.Get("Content-Type"), "application/grpc") { // a stream may wait for responses
		req.Body = http.MaxBytesReader(nil, req.Body, limit)
		return nil
	}
	source, chunk := r.paced.body(req), r.proxy.transports.Get()
	defer r.proxy.transports.Put(chunk)
	for {
		n, err := source.Read(chunk)
		if body.size+int64(n) > limit {
			return errTooLarge
		}
		if _, full := body.Write(chunk[:n]); full != nil {
			all := io.MultiReader(body.reader(), bytes.NewReader(bytes.Clone(chunk[:n])), req.Body)
			req.Body = http.MaxBytesReader(nil, io.NopCloser(all), limit)
			return nil
		}
		if errors.Is(err, io.EOF) {
			body.replace(req)
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// limitedResponse replaces a response that exceeds a limit with an error.
type limitedResponse struct {
	http.ResponseWriter
	limit, size int64
	held        *spool
	status      int  // 0 until the handler has set it
	sent        bool // the status has been passed on
	exceeded    bool
}

func (l *limitedResponse) serve(next http.Handler, req *http.Request) {
	before := l.Header().Clone()
	defer func() {
		if !l.exceeded || l.sent {
			return
		}
		// The reverse proxy aborts when Write fails, but the client has received nothing yet.
		if cause := recover(); cause != nil && cause != any(http.ErrAbortHandler) {
			panic(cause)
		}
		resetHeaders(l.ResponseWriter, before)
		requestOf(l).err = errTooLarge
		writeStatus(l.ResponseWriter, http.StatusInternalServerError, "the response is larger than the route allows")
	}()
	next.ServeHTTP(l, req)
	if l.status != 0 && !l.sent && !l.exceeded {
		_ = l.send() // fails only if the client is gone
	}
}

// send passes on the status and what has been held.
func (l *limitedResponse) send() error {
	l.sent = true
	l.ResponseWriter.WriteHeader(l.status)
	_, err := io.Copy(l.ResponseWriter, l.held.reader())
	return err
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (l *limitedResponse) Unwrap() http.ResponseWriter { return l.ResponseWriter }

// WriteHeader sends the status if the length of the response is known to be within the limit.
func (l *limitedResponse) WriteHeader(status int) {
	if status < http.StatusOK {
		l.ResponseWriter.WriteHeader(status)
		return
	}
	l.status = status
	if length, err := strconv.ParseInt(l.Header().Get("Content-Length"), 10, 64); err == nil {
		if l.exceeded = length > l.limit; !l.exceeded {
			_ = l.send() // nothing is held yet
		}
	}
}

// Write holds or writes a part of the response body.
func (l *limitedResponse) Write(b []byte) (int, error) {
	if l.status == 0 {
		l.WriteHeader(http.StatusOK)
	}
	l.size += int64(len(b))
	if l.exceeded = l.exceeded || l.size > l.limit; l.exceeded {
		return 0, errTooLarge
	}
	if !l.sent {
		if n, full := l.held.Write(b); full == nil {
			return n, nil
		}
		if err := l.send(); err != nil {
			return 0, err
		}
	}
	return l.ResponseWriter.Write(b)
}

// Flush sends buffered data to the client, unless the response is being held.
func (l *limitedResponse) Flush() {
	if l.sent {
		_ = http.NewResponseController(l.ResponseWriter).Flush() // the next Write reports the error
	}
}
