package state

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// MaxCommandBytes limits the size of an encoded command, which must fit in one Raft entry.
const MaxCommandBytes = 1 << 20

// envelope is the JSON form of a command in the Raft log.
type envelope struct {
	Kind  string
	Level int // the level that the command needs
	Body  json.RawMessage
	Actor string `json:",omitempty"` // see By
}

// EncodeCompact is like Encode, but uses the most compact form of the command.
func EncodeCompact(cmd Command) ([]byte, error) {
	actor, cmd := splitActor(cmd)
	switch c := cmd.(type) {
	case ApplyPlan:
		return Encode(c.toColumns())
	case RegisterJob:
		return encodePacked(actor, c)
	case ApplyJobs:
		return encodeDeflated(actor, c)
	}
	return Encode(withActor(actor, cmd))
}

// Encode encodes a command as JSON for the Raft log. Every proposal passes through it. It returns ErrInvalid, with
// every *FieldError, if the command fails validation, and ErrLimit if the result exceeds MaxCommandBytes.
func Encode(cmd Command) ([]byte, error) { return encodeJSON(cmd, MaxCommandBytes) }

func encodeJSON(cmd Command, limit int) ([]byte, error) {
	actor, bare := splitActor(cmd)
	if bare == nil {
		return nil, fmt.Errorf("encode nil command: %w", ErrInvalid)
	}
	if v, ok := bare.(validated); ok {
		if err := v.validate(); err != nil {
			return nil, err
		}
	}
	info, body := bare.info(), marshal(bare)
	if actor != "" {
		info.level = max(info.level, 3)
	}
	if string(body) == unencodable {
		return nil, fmt.Errorf("encode %s: a value cannot be represented as JSON: %w", info.kind, ErrInvalid)
	}

	// The encoder would parse the body again.
	head, tail, _ := bytes.Cut(marshal(envelope{Kind: info.kind, Level: info.level, Actor: actor}), []byte(":null"))
	data := bytes.Join([][]byte{head, []byte(":"), body, tail}, nil)
	if len(data) > limit {
		return nil, fmt.Errorf("encode %s: %d bytes exceed the maximum of %d: %w", info.kind, len(data), limit,
			ErrLimit)
	}
	return data, nil
}

// Decode decodes a command from the Raft log. It rejects unknown kinds, fields and levels.
func Decode(data []byte) (Command, error) {
	if len(data) > MaxCommandBytes {
		return nil, fmt.Errorf("command of %d bytes exceeds the maximum of %d: %w", len(data), MaxCommandBytes,
			ErrLimit)
	}
	if isPacked(data) {
		return decodePacked(data)
	}
	if isDeflated(data) {
		text, err := inflate(data)
		if err != nil {
			return nil, err
		}
		if cmd, ok := decodeApply(text); ok {
			return cmd, nil
		}
		data = text
	}
	var env envelope
	if err := unmarshalStrict(data, &env); err != nil {
		return nil, fmt.Errorf("decode command: %w: %w", err, ErrInvalid)
	}
	if env.Level > MaxLevel {
		return nil, fmt.Errorf("command %s needs level %d, but this version supports only %d: %w",
			env.Kind, env.Level, MaxLevel, LevelError{env.Level})
	}
	if env.Level < 1 {
		return nil, fmt.Errorf("command %s has feature level %d: %w", env.Kind, env.Level, ErrInvalid)
	}
	cmd, err := decodeBody(env.Kind, env.Body)
	if err != nil {
		return nil, fmt.Errorf("decode command %s: %w: %w", env.Kind, err, ErrInvalid)
	}
	return withActor(env.Actor, cmd), nil
}

func decodeBody(kind string, body []byte) (Command, error) {
	decode := decoders()[kind]
	if decode == nil {
		return nil, fmt.Errorf("unknown kind %q", kind)
	}
	return decode(body)
}

// decoders returns the decoder for each kind of command.
var decoders = sync.OnceValue(func() map[string]func([]byte) (Command, error) {
	all := map[string]func([]byte) (Command, error){}
	for _, t := range tableInfos() {
		for _, c := range t.commands {
			all[c.name] = c.decode
		}
	}
	return all
})

// KindOf returns the kind of an encoded command, or "" if data is not a command. It does not decode the body, so it is
// cheap enough for metrics.
func KindOf(data []byte) string {
	if isPacked(data) {
		return RegisterJob{}.info().kind
	}
	if isDeflated(data) {
		return ApplyJobs{}.info().kind
	}
	rest, ok := bytes.CutPrefix(data, []byte(`{"Kind":"`))
	kind, _, closed := bytes.Cut(rest, []byte(`"`))
	if !ok || !closed || decoders()[string(kind)] == nil {
		return ""
	}
	return string(kind)
}

// Kinds returns the names of all kinds of commands.
func Kinds() []string { return slices.Collect(maps.Keys(decoders())) }

// hashRow hashes a row's JSON to detect diverged servers. The hash is not cryptographic.
func hashRow(row any) uint64 { return xxhash.Sum64(marshalLine(row)) }

// marshal returns the canonical encoding of a row or command: JSON with sorted map keys and no HTML escapes.
func marshal(v any) []byte { return bytes.TrimSuffix(marshalLine(v), []byte("\n")) }

func sameJSON(a, b any) bool { return bytes.Equal(marshal(a), marshal(b)) }

// unmarshalStrict decodes one JSON value and rejects unknown fields and trailing data.
func unmarshalStrict(data []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil {
		return err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON value")
	}
	return nil
}

// unencodable replaces a value that cannot be encoded, so that all servers behave alike. Validated rows always encode.
const unencodable = "null"

// marshalLine is like marshal, but keeps the trailing newline.
func marshalLine(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if enc.Encode(v) != nil {
		return []byte(unencodable)
	}
	return b.Bytes()
}

// An ApplyJobs command holds many similar jobs, so it is compressed in the log. Hundreds of jobs take a few kilobytes.

// deflatedMark is the first byte of a compressed ApplyJobs, the only command that is compressed.
const deflatedMark = 0x02

// MaxAppliedBytes limits the uncompressed JSON of an ApplyJobs command, which allows about 4000 simple jobs.
const MaxAppliedBytes = 8 * MaxCommandBytes

func isDeflated(data []byte) bool { return len(data) > 0 && data[0] == deflatedMark }

// decodeApply decodes a valid ApplyJobs together with its envelope, which takes half as long as one after the other.
func decodeApply(text []byte) (cmd Command, ok bool) {
	var env struct {
		envelope
		Body *ApplyJobs
	}
	if unmarshalStrict(text, &env) != nil || env.Body == nil {
		return nil, false
	}
	return withActor(env.Actor, *env.Body), env.Kind == "ApplyJobs" && env.Level >= 1 && env.Level <= MaxLevel
}

// encodeDeflated is like Encode, but compresses the result.
func encodeDeflated(actor string, c ApplyJobs) ([]byte, error) {
	text, err := encodeJSON(withActor(actor, c), MaxAppliedBytes)
	if err != nil {
		return nil, err
	}
	out := bytes.NewBuffer([]byte{deflatedMark})
	w, err := flate.NewWriter(out, flate.BestSpeed)
	if err != nil {
		return nil, err
	}
	if _, err = w.Write(text); err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, err
	}
	if out.Len() > MaxCommandBytes {
		return nil, fmt.Errorf("encode %s: %d compressed bytes exceed the maximum of %d: %w", c.info().kind, out.Len(),
			MaxCommandBytes, ErrLimit)
	}
	return out.Bytes(), nil
}

// inflate returns the JSON that encodeDeflated compressed.
func inflate(data []byte) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(data[1:])), MaxAppliedBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("decompress command: %w: %w", err, ErrInvalid)
	case len(text) > MaxAppliedBytes:
		return nil, fmt.Errorf("decompressed command exceeds %d bytes: %w", MaxAppliedBytes, ErrLimit)
	}
	return text, nil
}
