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

// MaxCommandBytes is the largest encoded command: one Raft entry.
const MaxCommandBytes = 1 << 20

// envelope is a command as it stands in the log.
type envelope struct {
	Kind  string
	Level int // the level that the command needs
	Body  json.RawMessage
	Actor string `json:",omitempty"` // see By
}

// EncodeFor is Encode for the log of a cluster of a level: in the shortest form that its servers can read.
func EncodeFor(cmd Command, level int) ([]byte, error) {
	actor, cmd := apart(cmd)
	if level < 3 {
		actor = ""
	}
	if c, ok := cmd.(RegisterJob); ok && c.Job != nil && level < 3 {
		c.Job = c.Job.AtLevel(level)
		c.Scales = false
		c.Submission = nil
		cmd = c
	}
	if level < 2 {
		return Encode(cmd)
	}
	switch c := cmd.(type) {
	case ApplyPlan:
		return Encode(c.columnar())
	case RegisterJob:
		return encodePacked(actor, c)
	case ApplyJobs:
		return encodeDeflated(actor, c)
	}
	return Encode(sentBy(actor, cmd))
}

// Encode writes a command for the log, as JSON. It is the door before every proposal: it validates the job or the node
// in the command (ErrInvalid, with every *FieldError) and refuses one larger than MaxCommandBytes (ErrLimit).
func Encode(cmd Command) ([]byte, error) { return encodeJSON(cmd, MaxCommandBytes) }

func encodeJSON(cmd Command, limit int) ([]byte, error) {
	actor, bare := apart(cmd)
	if bare == nil {
		return nil, fmt.Errorf("encode nothing: %w", ErrInvalid)
	}
	if v, ok := bare.(validated); ok {
		if err := v.validate(); err != nil {
			return nil, err
		}
	}
	st, body := bare.stamp(), marshal(bare)
	if actor != "" {
		st.level = max(st.level, 3)
	}
	if string(body) == unencodable {
		return nil, fmt.Errorf("encode %s: it holds what JSON cannot: %w", st.kind, ErrInvalid)
	}
	data := marshal(envelope{Kind: st.kind, Level: st.level, Body: body, Actor: actor})
	if len(data) > limit {
		return nil, fmt.Errorf("encode %s: %d bytes, at most %d: %w", st.kind, len(data), limit, ErrLimit)
	}
	return data, nil
}

// Decode reads a command from the log. What it does not know (a kind, a field, a level) it refuses.
func Decode(data []byte) (Command, error) {
	if len(data) > MaxCommandBytes {
		return nil, fmt.Errorf("command of %d bytes, at most %d: %w", len(data), MaxCommandBytes, ErrLimit)
	}
	if isPacked(data) {
		return decodePacked(data)
	}
	if isDeflated(data) {
		text, err := inflate(data)
		if err != nil {
			return nil, err
		}
		data = text
	}
	var env envelope
	if err := strict(data, &env); err != nil {
		return nil, fmt.Errorf("read the command: %w: %w", err, ErrInvalid)
	}
	if env.Level > MaxLevel {
		return nil, fmt.Errorf("command %s needs level %d, this version knows %d: %w",
			env.Kind, env.Level, MaxLevel, ErrLevel)
	}
	if env.Level < 1 {
		return nil, fmt.Errorf("command %s has level %d: %w", env.Kind, env.Level, ErrInvalid)
	}
	cmd, err := decodeBody(env.Kind, env.Body)
	if err != nil {
		return nil, fmt.Errorf("read command %s: %w: %w", env.Kind, err, ErrInvalid)
	}
	return sentBy(env.Actor, cmd), nil
}

func decodeBody(kind string, body []byte) (Command, error) {
	decode := decoders()[kind]
	if decode == nil {
		return nil, fmt.Errorf("kind %q is not known", kind)
	}
	return decode(body)
}

// decoders are the kinds of commands that may stand in the log.
var decoders = sync.OnceValue(func() map[string]func([]byte) (Command, error) {
	all := map[string]func([]byte) (Command, error){}
	for _, t := range tables() {
		for _, c := range t.about().commands {
			all[c.name] = c.decode
		}
	}
	return all
})

// KindOf is the kind of an encoded command, "" when data is none. It does not decode the command: it is for counting.
func KindOf(data []byte) string {
	if isPacked(data) {
		return RegisterJob{}.stamp().kind
	}
	if isDeflated(data) {
		return ApplyJobs{}.stamp().kind
	}
	rest, ok := bytes.CutPrefix(data, []byte(`{"Kind":"`))
	kind, _, closed := bytes.Cut(rest, []byte(`"`))
	if !ok || !closed || decoders()[string(kind)] == nil {
		return ""
	}
	return string(kind)
}

// Kinds are the names of every kind of command that may stand in the log.
func Kinds() []string { return slices.Collect(maps.Keys(decoders())) }

// hashRow hashes a row's JSON. It serves to find servers that diverged, not to resist an attacker.
func hashRow(row any) uint64 { return xxhash.Sum64(lineOf(row)) }

// marshal is the one encoding of rows and commands: JSON with sorted map keys and no HTML escapes.
func marshal(v any) []byte { return bytes.TrimSuffix(lineOf(v), []byte("\n")) }

func sameJSON(a, b any) bool { return bytes.Equal(marshal(a), marshal(b)) }

// strict decodes one JSON value with no unknown field and nothing after it.
func strict(data []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil {
		return err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return errors.New("something follows the value")
	}
	return nil
}

// unencodable is written for what does not encode, so that every server does the same. Validated rows always encode.
const unencodable = "null"

// lineOf is marshal with the end of the line.
func lineOf(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if enc.Encode(v) != nil {
		return []byte(unencodable)
	}
	return b.Bytes()
}

// Applies hold many jobs that are alike, so they stand compressed in the log: hundreds of jobs in a few kilobytes.

// deflatedMark is the first byte of a compressed ApplyJobs, the only command that is compressed.
const deflatedMark = 0x02

// MaxAppliedBytes bounds the JSON of an ApplyJobs: some 4000 plain jobs.
const MaxAppliedBytes = 8 * MaxCommandBytes

func isDeflated(data []byte) bool { return len(data) > 0 && data[0] == deflatedMark }

// encodeDeflated is Encode, compressed.
func encodeDeflated(actor string, c ApplyJobs) ([]byte, error) {
	text, err := encodeJSON(sentBy(actor, c), MaxAppliedBytes)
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
		return nil, fmt.Errorf("encode %s: %d bytes when compressed, at most %d: %w", c.stamp().kind, out.Len(),
			MaxCommandBytes, ErrLimit)
	}
	return out.Bytes(), nil
}

// inflate reads what encodeDeflated wrote, as JSON.
func inflate(data []byte) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(data[1:])), MaxAppliedBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read a compressed command: %w: %w", err, ErrInvalid)
	case len(text) > MaxAppliedBytes:
		return nil, fmt.Errorf("compressed command of more than %d bytes: %w", MaxAppliedBytes, ErrLimit)
	}
	return text, nil
}
