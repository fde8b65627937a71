package fileattrs

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
)

// The tags are consecutive parts of a sequence of JSON entries that is compressed with gzip and encoded as base64.
const (
	tagPrefix = "attributes="

	// Tags are arguments of restic. Linux allows 128 KiB for one, and 2 MiB for all.
	tagBytes      = 48 << 10
	maxCompressed = 1 << 20
	maxText       = 64 << 20
)

var errTooLarge = errors.New("the volume has too many link targets or attribute names that are not UTF-8; " +
	"rename them, or exclude the volume with backup = false")

// encoder turns entries into tags. The zero value is ready for use.
type encoder struct {
	compressed bytes.Buffer
	gzip       *gzip.Writer // nil without entries
	text       int          // bytes
}

func (c *encoder) add(e entry) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	c.text += len(text)
	if c.text > maxText || c.compressed.Len() > maxCompressed {
		return errTooLarge
	}

	if c.gzip == nil {
		c.gzip = gzip.NewWriter(&c.compressed)
	}
	_, err = c.gzip.Write(text)
	return err
}

func (c *encoder) tags() (tags []string, err error) {
	if c.gzip != nil {
		err = c.gzip.Close()
	}
	for part := range slices.Chunk(c.compressed.Bytes(), tagBytes) {
		tags = append(tags, tagPrefix+base64.StdEncoding.EncodeToString(part))
	}
	return tags, err
}

// decode calls visit with each entry in the tags of a snapshot.
func decode(tags []string, visit func(entry) error) error {
	var parts []io.Reader
	for _, tag := range tags {
		if part, ok := strings.CutPrefix(tag, tagPrefix); ok {
			parts = append(parts, base64.NewDecoder(base64.StdEncoding, strings.NewReader(part)))
		}
	}
	if len(parts) == 0 {
		return nil
	}

	text, err := gzip.NewReader(io.MultiReader(parts...))
	if err != nil {
		return err
	}
	for entries := json.NewDecoder(io.LimitReader(text, maxText)); ; {
		var e entry
		if err := entries.Decode(&e); err != nil {
			return ignore(err, io.EOF)
		}
		if err := visit(e); err != nil {
			return err
		}
	}
}
