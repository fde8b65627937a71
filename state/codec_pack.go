package state

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
)

// The packed encoding is a compact binary form of job registrations, which can arrive by the thousand per second and
// are decoded by every server.
//
// A struct is a sequence of field numbers and values, terminated by 0. Fields are numbered from 1 in declaration order,
// so new fields must be added at the end; a test pins the order. Zero values are omitted, as are empty slices and maps
// that encoding/json would omit. Integers are varints, strings and slices are length-prefixed, maps are sorted by key,
// and untyped values are JSON.

// The first byte of a packed RegisterJob, the only command that is packed. JSON never starts with these bytes.
const (
	packedMark      = 0x01
	packedActorMark = 0x03 // followed by the actor; from level 3 on
)

// maxPacked limits the size of a packed command. Larger registrations are encoded as JSON and limited to
// MaxCommandBytes, because a job that packs well could otherwise be too large for a snapshot record.
const maxPacked = MaxCommandBytes / 32

func isPacked(data []byte) bool {
	return len(data) > 0 && (data[0] == packedMark || data[0] == packedActorMark)
}

// encodePacked is like Encode, but uses the packed encoding if possible.
func encodePacked(actor string, c RegisterJob) ([]byte, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	p := packWriter{out: append(make([]byte, 0, packBufferSize), packedMark)}
	if actor != "" {
		p.out[0] = packedActorMark
		p.text(actor)
	}
	registrationCodec().pack(&p, reflect.ValueOf(&c).Elem())
	if p.err != nil || len(p.out) > maxPacked {
		return Encode(withActor(actor, c))
	}
	return p.out, nil
}

// decodePacked decodes the output of encodePacked.
func decodePacked(data []byte) (Command, error) {
	if len(data) > maxPacked {
		return nil, fmt.Errorf("packed command of %d bytes exceeds the maximum of %d: %w", len(data), maxPacked,
			ErrLimit)
	}
	u := newPackReader(data[1:])
	actor := ""
	if data[0] == packedActorMark {
		actor = u.text()
	}
	var c RegisterJob
	if err := registrationCodec().read(u, reflect.ValueOf(&c).Elem()); err != nil {
		return nil, fmt.Errorf("decode packed command %s: %w: %w", c.info().kind, err, ErrInvalid)
	}
	return withActor(actor, c), nil
}

// hash hashes all fields of the job to detect diverged servers. The hash is not cryptographic.
func (j *Job) hash() uint64 {
	p := packWriter{out: make([]byte, 0, packBufferSize)}
	jobCodec().pack(&p, reflect.ValueOf(j).Elem())
	return xxhash.Sum64(p.out)
}

// packBufferSize is the initial capacity of a pack buffer. Most jobs fit.
const packBufferSize = 512

// packCodec packs and unpacks the values of one type.
type packCodec struct {
	pack   func(p *packWriter, v reflect.Value)
	unpack func(u *packReader, v reflect.Value)
}

// packWriter accumulates packed output.
type packWriter struct {
	out []byte
	err error
}

func (p *packWriter) number(n uint64) { p.out = binary.AppendUvarint(p.out, n) }

func (p *packWriter) text(s string) {
	if !utf8.ValidString(s) {
		p.err = fmt.Errorf("string is not valid UTF-8: %w", ErrInvalid) // JSON would change it
	}
	p.number(uint64(len(s)))
	p.out = append(p.out, s...)
}

// Codecs for the types that are packed.
var (
	registrationCodec = sync.OnceValue(func() packCodec { return codecOf(reflect.TypeFor[RegisterJob]()) })
	jobCodec          = sync.OnceValue(func() packCodec { return codecOf(reflect.TypeFor[Job]()) })
)

// codecOf returns the codec for a type. It panics on kinds of types that no command uses.
func codecOf(t reflect.Type) packCodec {
	switch t.Kind() {
	case reflect.Bool:
		return packCodec{packBool, unpackBool}
	case reflect.Int, reflect.Int64:
		return packCodec{packInt, unpackInt}
	case reflect.Uint64:
		return packCodec{packUint, unpackUint}
	case reflect.String:
		return packCodec{packString, unpackString}
	case reflect.Pointer:
		return pointerCodec(t)
	case reflect.Slice:
		return sliceCodec(t)
	case reflect.Map:
		if k := t.Elem().Kind(); k == reflect.Interface || k == reflect.Slice {
			return packCodec{packAny, unpackAny}
		}
		return mapCodec(t)
	case reflect.Struct:
		return structCodec(t)
	}
	panic(fmt.Sprintf("cannot pack type %s", t))
}

func packBool(p *packWriter, v reflect.Value) {
	n := uint64(0)
	if v.Bool() {
		n = 1
	}
	p.number(n)
}

func packInt(p *packWriter, v reflect.Value)    { p.out = binary.AppendVarint(p.out, v.Int()) }
func packUint(p *packWriter, v reflect.Value)   { p.number(v.Uint()) }
func packString(p *packWriter, v reflect.Value) { p.text(v.String()) }

func packAny(p *packWriter, v reflect.Value) {
	text := marshal(v.Interface())
	if string(text) == unencodable && !v.IsNil() {
		p.err = fmt.Errorf("value cannot be represented as JSON: %w", ErrInvalid)
	}
	p.text(string(text))
}

func pointerCodec(t reflect.Type) packCodec {
	elem := codecOf(t.Elem())
	return packCodec{
		pack: func(p *packWriter, v reflect.Value) { elem.pack(p, v.Elem()) },
		unpack: func(u *packReader, v reflect.Value) {
			v.Set(reflect.New(t.Elem()))
			elem.unpack(u, v.Elem())
		},
	}
}

func sliceCodec(t reflect.Type) packCodec {
	elem := codecOf(t.Elem())
	return packCodec{
		pack: func(p *packWriter, v reflect.Value) {
			n := v.Len()
			p.number(uint64(n))
			for i := range n {
				elem.pack(p, v.Index(i))
			}
		},
		unpack: func(u *packReader, v reflect.Value) {
			n := u.length()
			v.Set(reflect.MakeSlice(t, 0, min(n, maxPrealloc)))
			for i := 0; i < n && u.err == nil; i++ {
				if i == v.Cap() {
					v.Grow(1)
				}
				v.SetLen(i + 1)
				elem.unpack(u, v.Index(i))
			}
		},
	}
}

func mapCodec(t reflect.Type) packCodec {
	elem := codecOf(t.Elem())
	return packCodec{
		pack: func(p *packWriter, v reflect.Value) {
			if m, ok := reflect.TypeAssert[map[string]string](v); ok { // env and meta, which may be large
				p.number(uint64(len(m)))
				for _, key := range sortedKeys(m) {
					p.text(key)
					p.text(m[key])
				}
				return
			}

			keys := v.MapKeys()
			slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
			p.number(uint64(len(keys)))
			for _, k := range keys {
				p.text(k.String())
				elem.pack(p, v.MapIndex(k))
			}
		},
		unpack: func(u *packReader, v reflect.Value) {
			n := u.length()
			v.Set(reflect.MakeMapWithSize(t, min(n, maxPrealloc)))
			for i := 0; i < n && u.err == nil; i++ {
				key := reflect.New(t.Key()).Elem()
				value := reflect.New(t.Elem()).Elem()
				key.SetString(u.text())
				elem.unpack(u, value)
				v.SetMapIndex(key, value)
			}
		},
	}
}

// packedField is the codec of a struct field.
type packedField struct {
	packCodec
	omitEmpty bool // a slice or map that is omitted when empty
	isStruct  bool // a struct, which is omitted when all its fields are
}

func packedFieldOf(f reflect.StructField) packedField {
	kind := f.Type.Kind()
	return packedField{
		packCodec: codecOf(f.Type),
		omitEmpty: f.Tag.Get("json") == ",omitempty" && (kind == reflect.Slice || kind == reflect.Map),
		isStruct:  kind == reflect.Struct,
	}
}

// put packs the field's number and value, unless the field is omitted.
func (f *packedField) put(p *packWriter, number int, v reflect.Value) {
	if f.omitEmpty && v.Len() == 0 || !f.isStruct && v.IsZero() {
		return
	}
	before := len(p.out)
	p.number(uint64(number))
	value := len(p.out)
	f.pack(p, v)
	if f.isStruct && len(p.out) == value+1 {
		p.out = p.out[:before]
	}
}

func structCodec(t reflect.Type) packCodec {
	fields := make([]packedField, t.NumField())
	for i := range fields {
		fields[i] = packedFieldOf(t.Field(i))
	}
	return packCodec{
		pack: func(p *packWriter, v reflect.Value) {
			for i := range fields {
				fields[i].put(p, i+1, v.Field(i))
			}
			p.number(0)
		},
		unpack: func(u *packReader, v reflect.Value) {
			for last := 0; ; {
				n := u.number()
				if n == 0 || u.err != nil {
					return
				}
				if n > uint64(len(fields)) || int(n) <= last {
					u.fail("field %d of %d after field %d", n, len(fields), last)
					return
				}
				last = int(n)
				fields[last-1].unpack(u, v.Field(last-1))
			}
		},
	}
}

// maxPrealloc limits how many elements are allocated before they have been read.
const maxPrealloc = 64

// packReader reads packed data. After the first error, all reads return zero values.
type packReader struct {
	data []byte
	str  string // data as a string; decoded strings are slices of it
	pos  int
	err  error
}

func newPackReader(data []byte) *packReader { return &packReader{data: data, str: string(data)} }

// read unpacks all remaining data into v, which must be settable and zero.
func (codec packCodec) read(u *packReader, v reflect.Value) error {
	codec.unpack(u, v)
	if u.err == nil && u.pos < len(u.data) {
		u.fail("unexpected trailing data")
	}
	return u.err
}

func (u *packReader) fail(format string, args ...any) {
	if u.err == nil {
		u.err = fmt.Errorf("byte %d: %s", u.pos, fmt.Sprintf(format, args...))
	}
}

func (u *packReader) number() uint64 {
	if u.err != nil {
		return 0
	}
	n, size := binary.Uvarint(u.data[u.pos:])
	if size <= 0 {
		u.fail("varint is truncated or overflows")
		return 0
	}
	u.pos += size
	return n
}

// length reads a count of bytes or elements. Each element takes at least one byte, which limits the count.
func (u *packReader) length() int {
	n := u.number()
	if left := len(u.data) - u.pos; n > uint64(left) {
		u.fail("length %d exceeds the remaining %d bytes", n, left)
		return 0
	}
	return int(n)
}

func (u *packReader) text() string {
	n := u.length()
	s := u.str[u.pos : u.pos+n]
	u.pos += n
	return s
}

func unpackBool(u *packReader, v reflect.Value) {
	n := u.number()
	if n > 1 {
		u.fail("invalid boolean %d", n)
	}
	v.SetBool(n == 1)
}

func unpackInt(u *packReader, v reflect.Value) {
	n := u.number()
	v.SetInt(int64(n>>1) ^ -int64(n&1)) // as binary.Varint does
}

func unpackUint(u *packReader, v reflect.Value)   { v.SetUint(u.number()) }
func unpackString(u *packReader, v reflect.Value) { v.SetString(u.text()) }

func unpackAny(u *packReader, v reflect.Value) {
	text := u.text()
	if u.err == nil {
		if err := unmarshalStrict([]byte(text), v.Addr().Interface()); err != nil {
			u.fail("%s", err)
		}
	}
}
