package indexguard

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"strings"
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

// The elements of an index's lists. They are visited as they are read, and have no size, so the lists take no memory.
type (
	packElement       struct{}
	blobElement       struct{}
	supersededElement struct{}
)

// parse streams the JSON of an index. It rejects unknown and repeated fields, which restic might interpret.
func parse(text io.Reader, visit visitor) error {
	var index struct {
		Packs      []packElement       `json:"packs"`
		Supersedes []supersededElement `json:"supersedes"`
	}
	elements := json.JoinUnmarshalers(json.UnmarshalFromFunc(visit.pack), json.UnmarshalFromFunc(visit.blob),
		json.UnmarshalFromFunc(visit.superseded))

	err := json.UnmarshalRead(text, &index, json.RejectUnknownMembers(true), json.WithUnmarshalers(elements))
	if err != nil {
		return fmt.Errorf("%.300s", err) // it may quote a name of any length
	}
	return nil
}

func (visit visitor) superseded(dec *jsontext.Decoder, _ *supersededElement) error {
	var index id
	if err := json.UnmarshalDecode(dec, &index); err != nil {
		return err
	}
	return visit.emit(kindIndex, index, 0)
}

func (visit visitor) pack(dec *jsontext.Decoder, _ *packElement) error {
	var pack struct {
		ID    id            `json:"id"`
		Blobs []blobElement `json:"blobs"`
	}
	if err := json.UnmarshalDecode(dec, &pack); err != nil {
		return err
	}
	return visit.emit(kindPack, pack.ID, 0)
}

func (visit visitor) blob(dec *jsontext.Decoder, _ *blobElement) error {
	var blob struct {
		ID           id     `json:"id"`
		Type         kind   `json:"type"`
		Offset       uint32 `json:"offset"` // restic panics on larger numbers
		Length       uint32 `json:"length"`
		Uncompressed uint32 `json:"uncompressed_length"`
	}
	if err := json.UnmarshalDecode(dec, &blob); err != nil {
		return err
	}
	return visit.emit(blob.Type, blob.ID, int64(blob.Offset)+int64(blob.Length))
}

func (visit visitor) emit(k kind, i id, end int64) error {
	if k == 0 || i == (id{}) {
		return errors.New("an entry lacks its ID or type")
	}
	visit(entry{k, i}, end)
	return nil
}
