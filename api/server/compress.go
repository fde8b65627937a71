package server

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"strings"
)

// minGzipSize is the size in bytes from which a response is compressed.
const minGzipSize = 2 << 10

// acceptsGzip reports whether the client accepts gzip-compressed responses.
func (c *call) acceptsGzip() bool {
	for _, list := range c.r.Header.Values("Accept-Encoding") {
		for coding := range strings.SplitSeq(list, ",") {
			name, weight, _ := strings.Cut(strings.TrimSpace(coding), ";")
			if name == "gzip" && strings.ReplaceAll(weight, " ", "") != "q=0" {
				return true
			}
		}
	}
	return false
}

// compress returns the body to send, compressed if that is worthwhile and the client accepts it, and sets the headers.
func (c *call) compress(e *encoded, h http.Header) []byte {
	if e.gzipped || len(e.data) >= minGzipSize {
		h.Add("Vary", "Accept-Encoding")
	}
	if !e.gzipped && (len(e.data) < minGzipSize || !c.acceptsGzip()) {
		return e.data
	}
	h.Set("Content-Encoding", "gzip")
	if e.gzipped {
		return e.data
	}
	return gzipBytes(e.data)
}

// gzipBytes compresses data at the fastest level, which still shrinks lists to about a tenth.
func gzipBytes(data []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // fails only for an invalid level
	_, _ = w.Write(data)                            // writes to a buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}
