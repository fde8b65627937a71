package state

import (
	"cmp"
	"strings"
	"testing"
)

func TestNetworkSettings(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	h.must(SetNetworkDefault{Mode: NetworkBridge, MTU: new(1300)})
	h.must(SetNetworkDefault{Encryption: EncryptionRequired})
	for _, bad := range []SetNetworkDefault{
		{}, {Encryption: "on"}, {MTU: new(575)}, {MTU: new(-1)}, {MTU: new(65476)},
		{Mode: NetworkHost, Encryption: EncryptionOff, MTU: new(1)}, {Mode: "nat", MTU: new(1400)},
	} {
		h.mustFail(bad, ErrInvalid)
	}
	s := h.snap()
	if got := s.NetworkSettings(); got != (NetworkSettings{EncryptionRequired, 1300}) || !s.meta.PrivateNetwork {
		t.Errorf("the settings are %+v with default mode %s", got, s.DefaultNetworkMode())
	}
	h.must(SetNetworkDefault{Encryption: EncryptionPreferred, MTU: new(0)})
	if got := h.snap().NetworkSettings(); got != (NetworkSettings{}) {
		t.Errorf("the settings are %+v, want the default", got)
	}
}

func TestNodeKeepsItsKeyUntilEncryptionIsOff(t *testing.T) {
	h, n := newTestStore(t), podNode("n1")
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	n.NetKey = strings.Repeat("A", 43) + "="
	h.must(RegisterNode{Node: n})
	if got := h.snap().KeepNetKey(podNode("n1")); got.NetKey != n.NetKey || got.Encrypts() {
		t.Errorf("without a key the node is registered with %q, encrypting: %t", got.NetKey, got.Encrypts())
	}
	h.must(SetNetworkDefault{Encryption: EncryptionOff})
	if got := h.snap().KeepNetKey(podNode("n1")); got.NetKey != "" {
		t.Errorf("with encryption off the node keeps the key %q", got.NetKey)
	}
}

func TestLeaderReplacesOnlyTheOldDefaultEncryption(t *testing.T) {
	automatic := func(mode string) SetNetworkDefault { return SetNetworkDefault{Encryption: mode, Automatic: true} }
	for _, chosen := range []string{"", EncryptionOff, EncryptionPreferred} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: 7})
		h.mustFail(automatic(EncryptionRequired), ErrLevel)
		h.must(RaiseLevel{Term: testTerm, Level: 8})
		h.must(automatic(EncryptionPreferred))
		h.must(SetNetworkDefault{Encryption: chosen, MTU: new(1300)})
		h.must(automatic(EncryptionRequired))

		want := cmp.Or(chosen, EncryptionRequired)
		if s := h.snap(); s.NetworkSettings().Encryption != want || !s.EncryptionChosen() {
			t.Errorf("after the choice %q: got %+v, want %s for good", chosen, s.NetworkSettings(), want)
		}
	}
}
