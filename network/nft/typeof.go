package nft

import (
	"encoding/binary"
	"slices"
)

// The nft program reads the types of a map's keys and values from the map's user data. The kernel ignores that data,
// but without it nft cannot print keys that contain a plain number, and a saved ruleset does not load again.

// The numbers that nft assigns to types, expressions and fields.
const (
	TypeAddress = 7
	TypePort    = 13
	Verdict     = 0xffffff00
	typeNumber  = 4
	typeBits    = 6 // the width of each part of a concatenated type

	exprConcat, exprPayload, exprNumgen = 13, 7, 23
	headerTransport, headerIP           = 11, 12
	fieldPort, fieldDestination         = 2, 12
	userKeyTypeof, userValueTypeof      = 3, 4
)

// Type returns the type of a concatenated key or value.
func Type(parts ...uint32) uint32 {
	var t uint32
	for _, p := range parts {
		t = t<<typeBits | p
	}
	return t
}

// Slots returns a map for Pick: `typeof ip daddr . th dport . numgen random mod 1 : ip daddr . th dport`.
func Slots(name string) Set {
	address := field(headerIP, fieldDestination)
	port := field(headerTransport, fieldPort)
	// random, mod 1, from 0
	number := userExpr(exprNumgen, userAttr(0, native(1)), userAttr(1, native(1)), userAttr(2, native(0)))
	return Set{Name: name, KeyType: Type(TypeAddress, TypePort, typeNumber), KeySize: 12,
		ValueType: Type(TypeAddress, TypePort), ValueSize: 8,
		Types: slices.Concat(userAttr(userKeyTypeof, concat(address, port, number)),
			userAttr(userValueTypeof, concat(address, port)))}
}

func field(header, field uint32) []byte {
	return userExpr(exprPayload, userAttr(0, native(header)), userAttr(1, native(field)))
}

func concat(parts ...[]byte) []byte {
	for i, p := range parts {
		parts[i] = userAttr(i, p)
	}
	return userExpr(exprConcat, parts...)
}

// userExpr encodes an nft expression as user data: its kind, followed by its parts.
func userExpr(expression uint32, parts ...[]byte) []byte {
	return slices.Concat(userAttr(0, native(expression)), userAttr(1, parts...))
}

func userAttr(kind int, value ...[]byte) []byte {
	v := slices.Concat(value...)
	return append([]byte{byte(kind), byte(len(v))}, v...)
}

func native(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }
