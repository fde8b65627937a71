package nft

import (
	"encoding/binary"
	"slices"
)

// The nft program reads from a map's user data of what its keys and values are made. The kernel never looks at it, but
// without it nft cannot print keys that have a plain number in them, and a saved ruleset does not load again.

// Numbers that nft gives to types, to expressions and to fields.
const (
	TypeAddress = 7
	TypePort    = 13
	Verdict     = 0xffffff00
	typeNumber  = 4
	typeBits    = 6 // keys of several parts: one after the other

	ofConcat, ofField, ofNumgen    = 13, 7, 23
	headerTransport, headerIP      = 11, 12
	fieldPort, fieldDestination    = 2, 12
	userKeyTypeof, userValueTypeof = 3, 4
)

// Type is that of keys, or values, of several parts.
func Type(parts ...uint32) uint32 {
	var t uint32
	for _, p := range parts {
		t = t<<typeBits | p
	}
	return t
}

// Slots is a map for Pick: `typeof ip daddr . th dport . numgen random mod 1 : ip daddr . th dport`.
func Slots(name string) Set {
	address := field(headerIP, fieldDestination)
	port := field(headerTransport, fieldPort)
	number := user(ofNumgen, entry(0, native(1)), entry(1, native(1)), entry(2, native(0))) // random, mod 1, from 0
	return Set{Name: name, KeyType: Type(TypeAddress, TypePort, typeNumber), KeySize: 12,
		ValueType: Type(TypeAddress, TypePort), ValueSize: 8,
		Types: slices.Concat(entry(userKeyTypeof, concat(address, port, number)),
			entry(userValueTypeof, concat(address, port)))}
}

func field(header, field uint32) []byte {
	return user(ofField, entry(0, native(header)), entry(1, native(field)))
}

func concat(parts ...[]byte) []byte {
	for i, p := range parts {
		parts[i] = entry(i, p)
	}
	return user(ofConcat, parts...)
}

// user is one of nft's expressions: what it is, and its parts.
func user(expression uint32, parts ...[]byte) []byte {
	return slices.Concat(entry(0, native(expression)), entry(1, parts...))
}

func entry(kind int, value ...[]byte) []byte {
	v := slices.Concat(value...)
	return append([]byte{byte(kind), byte(len(v))}, v...)
}

func native(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }
