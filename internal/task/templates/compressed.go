package templates

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
	"strings"
)

// Compressor writes templates that hold a file in compressed form. The zero value is ready to use.
type Compressor struct{ writer *gzip.Writer } // reused, because it takes a megabyte

// Template returns a template that renders data. Package state recognizes it by its start.
func (c *Compressor) Template(data string) string {
	if c.writer == nil {
		c.writer = gzip.NewWriter(nil)
	}

	var packed bytes.Buffer
	c.writer.Reset(&packed)
	_, _ = io.WriteString(c.writer, data) // a buffer does not fail
	_ = c.writer.Close()
	return `{{ droverGunzip "` + base64.StdEncoding.EncodeToString(packed.Bytes()) + `" }}`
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
