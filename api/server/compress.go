package server

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"strings"
)

// minGzipSize is the size in bytes from which a response is compressed.
const minGzipSize = 2 << 10

// takesZip reports whether the reader takes compressed answers.
func (c *call) takesZip() bool {
	for _, list := range c.r.Header.Values("Accept-Encoding") {
		for one := range strings.SplitSeq(list, ",") {
			name, weight, _ := strings.Cut(strings.TrimSpace(one), ";")
			if name == "gzip" && strings.ReplaceAll(weight, " ", "") != "q=0" {
				return true
			}
		}
	}
	return false
}

// compress makes an answer as small as its reader takes it.
func (c *call) compress(e *encoded, h http.Header) []byte {
	if e.gzipped || len(e.data) >= minGzipSize {
		h.Add("Vary", "Accept-Encoding")
	}
	if !e.gzipped && (len(e.data) < minGzipSize || !c.takesZip()) {
		return e.data
	}
	h.Set("Content-Encoding", "gzip")
	if e.gzipped {
		return e.data
	}
	return zip(e.data)
}

// zip compresses fast rather than well: lists shrink to a tenth even so.
func zip(data []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed) // fails for unknown levels
	_, _ = w.Write(data)                            // a buffer takes everything
	_ = w.Close()
	return b.Bytes()
}
