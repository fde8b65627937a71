package state

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Recovery is how a backup carries the cluster's keys, members and rights without giving them away. A cluster has one
// row from its first key on, with a Secret; its backups have rows of what is Sealed under that instead.
type Recovery struct {
	Origin      string // the same for as long as the cluster keeps its state; no secret
	Secret      []byte `json:",omitempty"`
	Part        int    `json:",omitempty"` // of what is sealed, from 0
	Sealed      []byte `json:",omitempty"` // nonce and AES-256-GCM of a snapshot file with those tables alone
	CreateIndex uint64
	ModifyIndex uint64
}

const (
	// RecoverySecretSize is the size of Recovery.Secret, in bytes.
	RecoverySecretSize = 20
	recoveryPrefix     = "dr1-"
	sealedPartBytes    = 256 << 10
)

// ErrRecoveryCode says that a code does not open a backup. It is an ErrInvalid.
var ErrRecoveryCode = fmt.Errorf("the recovery code is not that of this snapshot: %w", ErrInvalid)

func recoveryTable() kind[Recovery] {
	return kind[Recovery]{
		name: "recovery", key: func(r *Recovery) string { return fmt.Sprintf("%08d", r.Part) },
		indexes:  func(r *Recovery) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		commands: []commandKind{command[TurnRecoveryCode]()},
	}
}

// recovery is the first row; an empty one where there is none.
func (s *Snapshot) recovery() Recovery {
	for r := range tableOf[Recovery](s).all() {
		return *r
	}
	return Recovery{}
}

// RecoveryCode is the secret as people keep it; "" while the cluster has no keys.
func (s *Snapshot) RecoveryCode() string {
	secret := s.recovery().Secret
	if secret == nil {
		return ""
	}
	text := strings.ToLower(base32.StdEncoding.EncodeToString(secret))
	return recoveryPrefix + string(bytes.Join(slices.Collect(slices.Chunk([]byte(text), 8)), []byte("-")))
}

// parseRecoveryCode reads a code as people type it.
func parseRecoveryCode(code string) ([]byte, error) {
	text, ok := strings.CutPrefix(strings.ToLower(strings.Join(strings.Fields(code), "")), recoveryPrefix)
	secret, err := base32.StdEncoding.DecodeString(strings.ToUpper(strings.ReplaceAll(text, "-", "")))
	if !ok || err != nil || len(secret) != RecoverySecretSize {
		return nil, fmt.Errorf("a recovery code is %s and four groups of eight letters and digits, as `drover "+
			"operator recovery-code` prints it: %w", recoveryPrefix, ErrInvalid)
	}
	return secret, nil
}

// wantRecovery gives the cluster its secret with its first key, so that no backup is ever without the keys.
func (t *tx) wantRecovery(key []byte) {
	if all := tableOf[Recovery](t.next); all.count() == 0 {
		all.put(t, &Recovery{
			Secret: derive(key, "recovery code")[:RecoverySecretSize],
			Origin: fmt.Sprintf("%x", derive(key, fmt.Sprint("origin ", t.now))[:8]),
		})
	}
}

func derive(key []byte, purpose string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(purpose))
	return mac.Sum(nil)
}

// TurnRecoveryCode has backups sealed under another secret from now on.
type TurnRecoveryCode struct {
	RequestID string
	Secret    []byte
	Time      int64
}

func (c TurnRecoveryCode) stamp() stamp {
	return stamp{kind: "TurnRecoveryCode", level: 3, at: c.Time, request: c.RequestID, object: "the recovery code"}
}

func (c TurnRecoveryCode) apply(t *tx) (any, error) {
	if len(c.Secret) != RecoverySecretSize {
		return nil, fmt.Errorf("replace the recovery code: %w", ErrInvalid)
	}
	t.wantRecovery(c.Secret)
	row := t.next.recovery()
	row.Secret = c.Secret
	tableOf[Recovery](t.next).put(t, &row)
	if ring := t.next.Keyring(); ring != nil {
		t.putKeyring(*ring) // servers fetch their keys again, and the code with them
	}
	return Done{Index: t.index}, nil
}

// takeTrust replaces the keys, and all that says who may do what, by those of another state.
func (s *Snapshot) takeTrust(from *Snapshot) {
	for i, t := range from.tables {
		switch t.(type) {
		case *table[Keyring], *table[TrustedNode], *table[Invitation], *table[RemovedNode],
			*table[ACLPolicy], *table[ACLRole], *table[ACLToken], *table[DataKey], *table[Recovery]:
			s.tables[i] = t.clone()
			t.newest(func(index uint64, _ ...int64) { s.index = max(s.index, index) })
		}
	}
}

// sealTrust takes those tables out of a clone, and leaves them there sealed. The nonce follows from the text, so that
// two backups of one state are the same file.
func (s *Snapshot) sealTrust() error {
	own, inner := s.recovery(), newSnapshot()
	inner.meta.Level = s.meta.Level
	inner.takeTrust(s)
	s.takeTrust(newSnapshot())
	if own.Secret == nil {
		return nil
	}
	var text bytes.Buffer
	aead, err := recoveryCipher(own.Secret)
	if err := errors.Join(err, inner.Save(&text)); err != nil {
		return fmt.Errorf("seal the cluster's keys: %w", err)
	}
	nonce := derive(derive(own.Secret, "nonce"), text.String())[:aead.NonceSize()]
	all := tableOf[Recovery](s)
	for part := range slices.Chunk(aead.Seal(slices.Clone(nonce), nonce, text.Bytes(), nil), sealedPartBytes) {
		all.insert(&Recovery{Origin: own.Origin, Part: all.count(), Sealed: part})
	}
	return nil
}

func recoveryCipher(secret []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(derive(secret, "key"))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// HasSealedKeys reports whether a backup has something that a recovery code opens.
func (s *Snapshot) HasSealedKeys() bool { return s.recovery().Sealed != nil }

// Unsealed is a backup with the keys, members and rights that its cluster had.
func (s *Snapshot) Unsealed(code string) (*Snapshot, error) {
	secret, err := parseRecoveryCode(code)
	if err != nil {
		return nil, err
	}
	aead, err := recoveryCipher(secret)
	if err != nil {
		return nil, err
	}
	var sealed []byte
	for r := range tableOf[Recovery](s).all() {
		sealed = append(sealed, r.Sealed...)
	}
	if len(sealed) < aead.NonceSize() {
		return nil, fmt.Errorf("the snapshot has no keys: restore it without a recovery code: %w", ErrInvalid)
	}
	text, err := aead.Open(nil, sealed[:aead.NonceSize()], sealed[aead.NonceSize():], nil)
	if err != nil {
		return nil, ErrRecoveryCode
	}
	inner, err := readSnapshot(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	c := s.clone()
	c.takeTrust(inner)
	return c, nil
}

// Inherit adds to a state that Adopt has made what only the unsealed backup has: the keys of its variables, and for a
// cluster that has begun anew its policies, roles and tokens. A backup of the cluster's own brings back no right.
func (s *Snapshot) Inherit(backup *Snapshot) {
	if s.Keyring() == nil && backup.Keyring() != nil && s.meta.ClusterID == backup.meta.ClusterID {
		s.takeTrust(backup) // its agents still have their certificates: the servers have lost only their logs
		return
	}
	newest := s.NewestDataKey()
	inherit[DataKey](s, backup)
	if newest != nil && newest != s.NewestDataKey() { // what is sealed here later is none of that cluster's business
		own := *newest
		own.CreateIndex, own.ModifyIndex = s.index+1, s.index+1
		tableOf[DataKey](s).insert(&own)
		s.index++
	}
	if s.recovery().Origin != backup.recovery().Origin && tableOf[ACLToken](s).count() == 0 {
		inherit[ACLPolicy](s, backup, PolicyAnonymous) // no file opens a cluster to everybody
		inherit[ACLRole](s, backup)
		inherit[ACLToken](s, backup)
	}
	inherit[Recovery](s, backup)
}

// inherit adds the rows of a type that a state does not have, but for those with the keys that are named.
func inherit[R any](s, from *Snapshot, but ...string) {
	t := tableOf[R](s)
	for row := range tableOf[R](from).all() {
		if key := t.key(row); t.get(key) == nil && !slices.Contains(but, key) {
			t.insert(row)
		}
	}
}

// Refounded is an unsealed backup as the beginning of a new history of its cluster, with one server that may be new.
// date is the wall clock: tokens and invitations that have expired since the backup stay so.
func (s *Snapshot) Refounded(server TrustedNode, epoch string, generation uint64, date int64) *Snapshot {
	c := s.clone()
	c.meta.LatestTime += max(0, date-s.Date(s.meta.LatestTime))
	server.Time = c.meta.LatestTime
	server.CreateIndex = c.index
	server.ModifyIndex = c.index
	tableOf[TrustedNode](c).insert(&server)
	return c.Recovered(epoch, generation)
}
