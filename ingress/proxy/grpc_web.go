package proxy

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

const (
	grpcType, grpcWebType, grpcWebTextType = "application/grpc", "application/grpc-web", "application/grpc-web-text"
	// trailerFrame is the first byte of the gRPC-Web frame that holds the trailers.
	trailerFrame = 0x80
)

// grpcWeb returns a middleware that translates gRPC-Web calls to gRPC, and responds to their CORS preflight requests.
func grpcWeb(config *state.RouteGRPCWeb) middleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			origin, asked := req.Header.Get("Origin"), req.Header.Get("Access-Control-Request-Headers")
			preflight := req.Method == http.MethodOptions && strings.Contains(strings.ToLower(asked), "x-grpc-web")
			if !preflight && (req.Method != http.MethodPost ||
				!strings.HasPrefix(req.Header.Get("Content-Type"), grpcWebType)) {
				next.ServeHTTP(w, req)
				return
			}
			r := requestOf(w)
			r.varyOrigin = true
			if origin != "" && (slices.Contains(config.Origins, origin) || slices.Contains(config.Origins, "*")) {
				cors := map[string]string{"Access-Control-Allow-Origin": origin,
					"Access-Control-Allow-Credentials": "true"}
				if preflight {
					cors["Access-Control-Allow-Methods"], cors["Access-Control-Allow-Headers"] = http.MethodPost, asked
				}
				r.responseHeaders = append(r.responseHeaders, cors)
			}
			if preflight {
				w.WriteHeader(http.StatusNoContent)
				return
			}
			callGRPC(w, req, next)
		})
	}
}

// callGRPC passes a gRPC-Web call to a handler that speaks gRPC.
func callGRPC(w http.ResponseWriter, req *http.Request, next http.Handler) {
	out, contentType := &grpcWebWriter{ResponseWriter: w, contentType: grpcWebType}, req.Header.Get("Content-Type")
	call := req.Clone(req.Context())
	if strings.HasPrefix(contentType, grpcWebTextType) {
		out.contentType = grpcWebTextType
		call.Body, call.ContentLength = &base64Body{ReadCloser: req.Body}, -1
		call.Header.Del("Content-Length")
	}
	call.Header.Set("Content-Type", grpcType+strings.TrimPrefix(contentType, out.contentType))
	call.Header.Set("Te", "trailers")
	next.ServeHTTP(out, call)
	out.writeTrailers()
}

// base64Body decodes a body that consists of base64 texts, each of which may be padded.
type base64Body struct {
	io.ReadCloser
	encoded, decoded []byte
	err              error
}

// Read returns decoded bytes.
func (b *base64Body) Read(p []byte) (int, error) {
	const quantum = 4
	for len(b.decoded) == 0 && b.err == nil && len(p) > 0 {
		var n int
		n, b.err = b.ReadCloser.Read(p)
		for _, c := range p[:n] {
			if c == '\r' || c == '\n' {
				continue
			}
			if b.encoded = append(b.encoded, c); len(b.encoded) == quantum {
				var err error
				if b.decoded, err = base64.StdEncoding.AppendDecode(b.decoded, b.encoded); err != nil {
					b.err = fmt.Errorf("decode the gRPC-Web request: %w", err)
					break
				}
				b.encoded = b.encoded[:0]
			}
		}
	}
	n := copy(p, b.decoded)
	switch b.decoded = b.decoded[n:]; {
	case len(b.decoded) > 0:
		return n, nil
	case b.err == io.EOF && len(b.encoded) > 0:
		return n, io.ErrUnexpectedEOF
	}
	return n, b.err
}

// grpcWebWriter translates a gRPC response. It leaves any other response unchanged.
type grpcWebWriter struct {
	http.ResponseWriter
	contentType string
	started     bool
	translating bool
	announced   []string // the names in the Trailer header
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w *grpcWebWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader sends the status and the translated headers.
func (w *grpcWebWriter) WriteHeader(status int) {
	h := w.Header()
	if status >= http.StatusOK && !w.started {
		w.started = true
		rest, found := strings.CutPrefix(h.Get("Content-Type"), grpcType)
		if found && !strings.HasPrefix(rest, "-") {
			w.translating = true
			h.Set("Content-Type", w.contentType+cmp.Or(rest, "+proto"))
			w.announced = strings.Split(strings.ReplaceAll(strings.Join(h["Trailer"], ","), " ", ""), ",")
			h.Del("Trailer")
			h.Del("Content-Length")
			h.Set("Access-Control-Expose-Headers", strings.Join(slices.Sorted(maps.Keys(h)), ", "))
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write writes a part of the response body.
func (w *grpcWebWriter) Write(b []byte) (int, error) {
	if !w.started {
		w.WriteHeader(http.StatusOK)
	}
	if !w.translating || w.contentType != grpcWebTextType {
		return w.ResponseWriter.Write(b)
	}
	if _, err := w.ResponseWriter.Write(base64.StdEncoding.AppendEncode(nil, b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// writeTrailers moves the trailers into the body, because browsers cannot read them otherwise.
func (w *grpcWebWriter) writeTrailers() {
	if !w.translating {
		return
	}
	var text []byte
	h := w.Header()
	for _, key := range slices.Sorted(maps.Keys(h)) {
		if name, marked := strings.CutPrefix(key, http.TrailerPrefix); marked || slices.Contains(w.announced, name) {
			for _, value := range h[key] {
				text = fmt.Appendf(text, "%s: %s\r\n", strings.ToLower(name), value)
			}
			delete(h, key)
		}
	}
	if len(text) > 0 {
		frame := binary.BigEndian.AppendUint32([]byte{trailerFrame}, uint32(len(text)))
		_, _ = w.Write(append(frame, text...)) // fails only if the client is gone
	}
}
