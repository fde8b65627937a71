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

// Packed is the short form of registrations, which come by the thousand a second and are read by every server.
//
// A struct is its fields that say something, each as its number and its value, and a 0. Numbers count from 1 in the
// order of the declaration, so a new field goes to the end: TestPackedFieldsStay knows the order. What a field says
// nothing with is left out as encoding/json leaves it out, and the zero value of the others. Numbers are varints,
// strings and lists have their length in front, maps are sorted by their keys, and what may be anything is JSON.

// The first byte of a packed RegisterJob, the only command that is packed. No JSON begins with one of these.
const (
	packedMark = 0x01
	sentMark   = 0x03 // its actor comes first; from level 3 on
)

// maxPacked bounds what is packed. Larger registrations stay JSON, of which there may be no more than MaxCommandBytes:
// what is packed well could be too large for a record of a snapshot.
const maxPacked = MaxCommandBytes / 32

func isPacked(data []byte) bool {
	return len(data) > 0 && (data[0] == packedMark || data[0] == sentMark)
}

// encodePacked is Encode in the short form.
func encodePacked(actor string, c RegisterJob) ([]byte, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	p := packWriter{out: append(make([]byte, 0, packedAhead), packedMark)}
	if actor != "" {
		p.out[0] = sentMark
		p.text(actor)
	}
	registrationPacking().pack(&p, reflect.ValueOf(&c).Elem())
	if p.err != nil || len(p.out) > maxPacked {
		return Encode(sentBy(actor, c))
	}
	return p.out, nil
}

// decodePacked reads what encodePacked wrote.
func decodePacked(data []byte) (Command, error) {
	if len(data) > maxPacked {
		return nil, fmt.Errorf("packed command of %d bytes, at most %d: %w", len(data), maxPacked, ErrLimit)
	}
	u := newPackReader(data[1:])
	actor := ""
	if data[0] == sentMark {
		actor = u.text()
	}
	var c RegisterJob
	if err := registrationPacking().read(u, reflect.ValueOf(&c).Elem()); err != nil {
		return nil, fmt.Errorf("read packed command %s: %w: %w", c.stamp().kind, err, ErrInvalid)
	}
	return sentBy(actor, c), nil
}

// hash hashes every field of the row. It serves to find servers that diverged, not to resist an attacker.
func (j *Job) hash() uint64 {
	p := packWriter{out: make([]byte, 0, packedAhead)}
	jobPacking().pack(&p, reflect.ValueOf(j).Elem())
	return xxhash.Sum64(p.out)
}

// packedAhead is how much memory is taken for what is to be packed: most jobs fit.
const packedAhead = 512

// packing is how the values of a type are packed and unpacked.
type packing struct {
	pack   func(p *packWriter, v reflect.Value)
	unpack func(u *packReader, v reflect.Value)
}

// packWriter takes what is packed.
type packWriter struct {
	out []byte
	err error
}

func (p *packWriter) number(n uint64) { p.out = binary.AppendUvarint(p.out, n) }

func (p *packWriter) text(s string) {
	if !utf8.ValidString(s) {
		p.err = fmt.Errorf("it holds text that is not UTF-8: %w", ErrInvalid) // JSON would change it
	}
	p.number(uint64(len(s)))
	p.out = append(p.out, s...)
}

// The types that are packed.
var (
	registrationPacking = sync.OnceValue(func() packing { return packingOf(reflect.TypeFor[RegisterJob]()) })
	jobPacking          = sync.OnceValue(func() packing { return packingOf(reflect.TypeFor[Job]()) })
)

// packingOf is the packing of a type. It panics on types that no command has.
func packingOf(t reflect.Type) packing {
	switch t.Kind() {
	case reflect.Bool:
		return packing{packBool, unpackBool}
	case reflect.Int, reflect.Int64:
		return packing{packInt, unpackInt}
	case reflect.Uint64:
		return packing{packUint, unpackUint}
	case reflect.String:
		return packing{packString, unpackString}
	case reflect.Pointer:
		return pointerPacking(t)
	case reflect.Slice:
		return slicePacking(t)
	case reflect.Map:
		if k := t.Elem().Kind(); k == reflect.Interface || k == reflect.Slice {
			return packing{packAny, unpackAny}
		}
		return mapPacking(t)
	case reflect.Struct:
		return structPacking(t)
	}
	panic(fmt.Sprintf("a %s cannot be packed", t))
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
		p.err = fmt.Errorf("it holds what JSON cannot: %w", ErrInvalid)
	}
	p.text(string(text))
}

func pointerPacking(t reflect.Type) packing {
	elem := packingOf(t.Elem())
	return packing{
		pack: func(p *packWriter, v reflect.Value) { elem.pack(p, v.Elem()) },
		unpack: func(u *packReader, v reflect.Value) {
			v.Set(reflect.New(t.Elem()))
			elem.unpack(u, v.Elem())
		},
	}
}

func slicePacking(t reflect.Type) packing {
	elem := packingOf(t.Elem())
	return packing{
		pack: func(p *packWriter, v reflect.Value) {
			n := v.Len()
			p.number(uint64(n))
			for i := range n {
				elem.pack(p, v.Index(i))
			}
		},
		unpack: func(u *packReader, v reflect.Value) {
			n := u.length()
			v.Set(reflect.MakeSlice(t, 0, min(n, maxUnpackedAhead)))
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

func mapPacking(t reflect.Type) packing {
	elem := packingOf(t.Elem())
	return packing{
		pack: func(p *packWriter, v reflect.Value) {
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
			v.Set(reflect.MakeMapWithSize(t, min(n, maxUnpackedAhead)))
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

// packedField is a field of a struct.
type packedField struct {
	packing
	lists bool // it says nothing when it is empty
	holds bool // it is a struct: it says nothing when none of its fields does
}

func packedFieldOf(f reflect.StructField) packedField {
	kind := f.Type.Kind()
	return packedField{
		packing: packingOf(f.Type),
		lists:   f.Tag.Get("json") == ",omitempty" && (kind == reflect.Slice || kind == reflect.Map),
		holds:   kind == reflect.Struct,
	}
}

// put packs the field and its number, unless it says nothing.
func (f *packedField) put(p *packWriter, number int, v reflect.Value) {
	if f.lists && v.Len() == 0 || !f.holds && v.IsZero() {
		return
	}
	before := len(p.out)
	p.number(uint64(number))
	value := len(p.out)
	f.pack(p, v)
	if f.holds && len(p.out) == value+1 {
		p.out = p.out[:before]
	}
}

func structPacking(t reflect.Type) packing {
	fields := make([]packedField, t.NumField())
	for i := range fields {
		fields[i] = packedFieldOf(t.Field(i))
	}
	return packing{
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

// maxUnpackedAhead is up to how many elements memory is taken for before they are read.
const maxUnpackedAhead = 64

// packReader reads what was packed. After an error it reads nothing more.
type packReader struct {
	data []byte
	all  string // the same bytes: every string is a part of it
	at   int
	err  error
}

func newPackReader(data []byte) *packReader { return &packReader{data: data, all: string(data)} }

// read reads v, which must be settable and zero, from all that is left.
func (how packing) read(u *packReader, v reflect.Value) error {
	how.unpack(u, v)
	if u.err == nil && u.at < len(u.data) {
		u.fail("there is more behind it")
	}
	return u.err
}

func (u *packReader) fail(format string, args ...any) {
	if u.err == nil {
		u.err = fmt.Errorf("byte %d: %s", u.at, fmt.Sprintf(format, args...))
	}
}

func (u *packReader) number() uint64 {
	if u.err != nil {
		return 0
	}
	n, size := binary.Uvarint(u.data[u.at:])
	if size <= 0 {
		u.fail("a number is cut off or too large")
		return 0
	}
	u.at += size
	return n
}

// length reads how many bytes or elements follow, of which each has a byte or more.
func (u *packReader) length() int {
	n := u.number()
	if left := len(u.data) - u.at; n > uint64(left) {
		u.fail("%d follow in %d bytes", n, left)
		return 0
	}
	return int(n)
}

func (u *packReader) text() string {
	n := u.length()
	s := u.all[u.at : u.at+n]
	u.at += n
	return s
}

func unpackBool(u *packReader, v reflect.Value) {
	n := u.number()
	if n > 1 {
		u.fail("%d is neither true nor false", n)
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
		if err := strict([]byte(text), v.Addr().Interface()); err != nil {
			u.fail("%s", err)
		}
	}
}
