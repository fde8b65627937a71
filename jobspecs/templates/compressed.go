package templates

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
	"strings"
)

const gunzipStart, gunzipEnd = `{{ droverGunzip "`, `" }}`

// Compressor writes templates that hold a file in compressed form. The zero value is ready to use.
type Compressor struct{ writer *gzip.Writer } // reused, because it takes a megabyte

// Template returns a template that renders data. Package state recognizes it by its start.
func (c *Compressor) Template(data string) string {
	if c.writer == nil {
		// At lower levels, a file that fitted into a job with Go 1.26 could be too large.
		c.writer, _ = gzip.NewWriterLevel(nil, gzip.BestCompression) // the level is valid
	}

	var packed bytes.Buffer
	c.writer.Reset(&packed)
	_, _ = io.WriteString(c.writer, data) // a buffer does not fail
	_ = c.writer.Close()
	return gunzipStart + base64.StdEncoding.EncodeToString(packed.Bytes()) + gunzipEnd
}

// Decompressed returns the data of a template from Compressor. ok is false for any other template.
func Decompressed(template string) (data string, ok bool) {
	encoded, hasStart := strings.CutPrefix(template, gunzipStart)
	encoded, hasEnd := strings.CutSuffix(encoded, gunzipEnd)
	if !hasStart || !hasEnd {
		return "", false
	}

	data, err := gunzip(encoded)
	return data, err == nil
}

func gunzip(encoded string) (string, error) {
	r, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded)))
	if err != nil {
		return "", err
	}

	var out limitedBuffer
	_, err = io.Copy(&out, r)
	return out.text.String(), err
}
