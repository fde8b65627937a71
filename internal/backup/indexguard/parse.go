package indexguard

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/internal/errs"
)

// entry is something that an index mentions.
type entry struct {
	kind kind
	id   id
}

// visitor receives the entries of an index. end is the offset at which a blob ends in its pack.
type visitor func(e entry, end int64)

type kind byte

const (
	kindData kind = iota + 1
	kindTree
	kindPack
	kindIndex // one that it supersedes
)

// UnmarshalJSON reads the type of a blob. Like restic, it accepts no escapes.
func (k *kind) UnmarshalJSON(text []byte) error {
	switch string(text) {
	case `"data"`:
		*k = kindData
	case `"tree"`:
		*k = kindTree
	default:
		return fmt.Errorf("unknown type %.20q", text)
	}
	return nil
}

type id [sha256.Size]byte

func parseID(text string) (parsed id, ok bool) {
	if len(text) != 2*len(parsed) {
		return id{}, false
	}
	_, err := hex.Decode(parsed[:], []byte(text))
	return parsed, err == nil
}

// UnmarshalJSON reads an ID. Like restic, it accepts no escapes.
func (i *id) UnmarshalJSON(text []byte) error {
	digits, quoted := strings.CutPrefix(string(text), `"`)
	parsed, ok := parseID(strings.TrimSuffix(digits, `"`))
	if !quoted || !ok {
		return fmt.Errorf("invalid ID %.70q", text)
	}
	*i = parsed
	return nil
}

// parser streams the JSON of an index. It rejects unknown fields, which another version of restic might interpret.
type parser struct {
	*json.Decoder
	visit visitor
}

// fields has the function that reads each field of an object.
type fields map[string]func() error

func parse(text io.Reader, visit visitor) error {
	p := parser{json.NewDecoder(text), visit}
	p.DisallowUnknownFields()
	if err := p.object(fields{"packs": p.array(p.pack), "supersedes": p.array(p.superseded)}); err != nil {
		return err
	}
	if _, err := p.Token(); err != io.EOF {
		return errors.New("it has trailing data")
	}
	return nil
}

func (p parser) superseded() error {
	var index id
	if err := p.Decode(&index); err != nil {
		return err
	}
	return p.emit(kindIndex, index, 0)
}

func (p parser) pack() error {
	var pack id
	readID := func() error { return p.Decode(&pack) }
	if err := p.object(fields{"id": readID, "blobs": p.array(p.blob)}); err != nil {
		return err
	}
	return p.emit(kindPack, pack, 0)
}

func (p parser) blob() error {
	var blob struct {
		ID             id
		Type           kind
		Offset, Length uint32 // restic panics on larger numbers
		Uncompressed   uint32 `json:"uncompressed_length"`
	}
	if err := p.Decode(&blob); err != nil {
		return err
	}
	return p.emit(blob.Type, blob.ID, int64(blob.Offset)+int64(blob.Length))
}

func (p parser) emit(k kind, i id, end int64) error {
	if k == 0 || i == (id{}) {
		return errors.New("an entry lacks its ID or type")
	}
	p.visit(entry{k, i}, end)
	return nil
}

func (p parser) object(unread fields) error {
	return p.sequence('{', func() error {
		token, err := p.Token()
		name, _ := token.(string)
		read := unread[name]
		if read == nil {
			return errs.First(err, fmt.Errorf("unexpected field %.20q", name))
		}

		delete(unread, name)
		return read()
	})
}

func (p parser) array(element func() error) func() error {
	return func() error { return p.sequence('[', element) }
}

func (p parser) sequence(open json.Delim, element func() error) error {
	if token, err := p.Token(); token != open {
		return errs.First(err, fmt.Errorf("expected %q", open))
	}
	for p.More() {
		if err := element(); err != nil {
			return err
		}
	}
	_, err := p.Token() // the decoder accepts only the matching delimiter
	return err
}
