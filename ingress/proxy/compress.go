package proxy

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzhttp"

	"github.com/drover-io/drover/state"
)

// compress returns a middleware that compresses responses for clients that support it. Streams are exempt, because
// compression would buffer them. options may be nil.
func compress(options *state.RouteCompression) (middleware, error) {
	c := compression(*cmp.Or(options, &state.RouteCompression{}))
	c.MinBytes = cmp.Or(c.MinBytes, gzhttp.DefaultMinSize)
	if len(c.Encodings) == 0 {
		c.Encodings = []string{"zstd", "gzip", "br"} // the fastest first
	}

	wrappers := map[string]func(http.Handler) http.HandlerFunc{"br": c.withBrotli}
	for _, name := range []string{"gzip", "zstd"} {
		wrap, err := gzhttp.NewWrapper(gzhttp.SetContentType(false), gzhttp.MinSize(c.MinBytes),
			gzhttp.ContentTypeFilter(c.includes), gzhttp.EnableGzip(name == "gzip"), gzhttp.EnableZstd(name == "zstd"))
		if err != nil {
			return nil, err
		}
		wrappers[name] = wrap
	}

	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			isStream := req.Header.Get("Upgrade") != "" ||
				strings.Contains(req.Header.Get("Accept"), "text/event-stream") ||
				strings.HasPrefix(req.Header.Get("Content-Type"), "application/grpc")
			switch wrap := wrappers[c.negotiate(req.Header.Get("Accept-Encoding"))]; {
			case isStream:
				next.ServeHTTP(w, req)
			case wrap == nil || req.Method == http.MethodHead:
				w.Header().Add("Vary", "Accept-Encoding")
				next.ServeHTTP(w, req)
			default:
				wrap(next)(w, req)
			}
		})
	}, nil
}

type compression state.RouteCompression

// includes reports whether responses with a Content-Type are compressed.
func (c *compression) includes(contentType string) bool {
	mediaType, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	mediaType = strings.TrimSpace(mediaType)
	if len(c.Included) > 0 {
		return slices.Contains(c.Included, mediaType)
	}
	return !slices.Contains(c.Excluded, mediaType) && gzhttp.DefaultContentTypeFilter(contentType)
}

// negotiate returns the first of the encodings to which an Accept-Encoding header gives the highest weight, or "".
func (c *compression) negotiate(header string) (best string) {
	bestWeight, bestRank := 0.0, 0
	for item := range strings.SplitSeq(strings.ToLower(header), ",") {
		name, parameter, _ := strings.Cut(item, ";")
		rank, weight := slices.Index(c.Encodings, strings.TrimSpace(name)), 1.0
		if text, given := strings.CutPrefix(strings.TrimSpace(parameter), "q="); given {
			weight, _ = strconv.ParseFloat(text, 64) // an invalid weight excludes the encoding
		}

		winsTie := weight == bestWeight && rank < bestRank
		if rank >= 0 && (weight > bestWeight || winsTie) {
			best, bestWeight, bestRank = c.Encodings[rank], weight, rank
		}
	}
	return best
}

func (c *compression) withBrotli(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		w.Header().Add("Vary", "Accept-Encoding")
		b := &brotliWriter{ResponseWriter: w, options: c}
		next.ServeHTTP(b, req)
		if b.encoder != nil {
			_ = b.encoder.Close() // fails only if the client is gone
		}
	}
}

// brotliWriter compresses a response if its headers qualify.
type brotliWriter struct {
	http.ResponseWriter
	options *compression
	started bool
	encoder *brotli.Writer // nil if the response is not compressed
}

// WriteHeader decides whether to compress the response.
func (b *brotliWriter) WriteHeader(status int) {
	h := b.Header()
	length, err := strconv.Atoi(h.Get("Content-Length"))
	tooShort := err == nil && length < b.options.MinBytes
	hasBody := status >= http.StatusOK && status != http.StatusNoContent && status != http.StatusNotModified
	unencoded := h.Get("Content-Encoding") == "" && h.Get("Content-Range") == ""

	if !b.started && hasBody && !tooShort && unencoded && b.options.includes(h.Get("Content-Type")) {
		h.Set("Content-Encoding", "br")
		h.Del("Content-Length")
		h.Del("Accept-Ranges")
		b.encoder = brotli.NewWriterOptions(b.ResponseWriter, brotli.WriterOptions{Quality: 3, LGWin: 18})
	}
	b.started = b.started || status >= http.StatusOK
	b.ResponseWriter.WriteHeader(status)
}

// Write writes a part of the body.
func (b *brotliWriter) Write(p []byte) (int, error) {
	if !b.started {
		b.WriteHeader(http.StatusOK)
	}
	if b.encoder != nil {
		return b.encoder.Write(p)
	}
	return b.ResponseWriter.Write(p)
}

// Flush sends buffered data to the client. The next Write reports an error.
func (b *brotliWriter) Flush() {
	if b.encoder != nil {
		_ = b.encoder.Flush()
	}
	_ = http.NewResponseController(b.ResponseWriter).Flush()
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (b *brotliWriter) Unwrap() http.ResponseWriter { return b.ResponseWriter }
