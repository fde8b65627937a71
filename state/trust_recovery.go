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
	"time"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// Recovery lets a backup include the cluster's keys, members and ACLs without exposing them. Once a cluster has a key,
// it has one row with a Secret. Its backups instead have rows with the Sealed data that is encrypted with that secret.
type Recovery struct {
	Origin      string // identifies the cluster's state for its lifetime; not secret
	Secret      []byte `json:",omitempty"`
	Part        int    `json:",omitempty"` // position of this chunk of the ciphertext, from 0
	Sealed      []byte `json:",omitempty"` // nonce and AES-256-GCM ciphertext of a snapshot of the secret tables
	CreateIndex uint64
	ModifyIndex uint64
}

const (
	// RecoverySecretSize is the size of Recovery.Secret, in bytes.
	RecoverySecretSize = 20
	recoveryPrefix     = "dr1-"
	encryptedPartBytes = 256 << 10
)

// ErrRecoveryCode is returned when a recovery code does not decrypt a backup. It wraps ErrInvalid.
var ErrRecoveryCode = fmt.Errorf("the recovery code does not match this snapshot: %w", ErrInvalid)

func recoveryTable() tableSpec[Recovery] {
	return tableSpec[Recovery]{
		name: "recovery", key: func(r *Recovery) string { return fmt.Sprintf("%08d", r.Part) },
		backup:   backupEncrypted,
		indexes:  func(r *Recovery) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		commands: []commandKind{command[TurnRecoveryCode]()},
	}
}

// recovery returns the first Recovery row, or the zero value if there is none.
func (s *Snapshot) recovery() Recovery {
	for r := range tableOf[Recovery](s).all() {
		return *r
	}
	return Recovery{}
}

// RecoveryCode returns the recovery secret formatted for users, or "" if the cluster has no keys.
func (s *Snapshot) RecoveryCode() string { return formatRecoveryCode(s.recovery().Secret) }

func formatRecoveryCode(secret []byte) string {
	if secret == nil {
		return ""
	}
	text := stabletext.ToLower(base32.StdEncoding.EncodeToString(secret))
	return recoveryPrefix + string(bytes.Join(slices.Collect(slices.Chunk([]byte(text), 8)), []byte("-")))
}

// parseRecoveryCode parses a recovery code, ignoring case and white space.
func parseRecoveryCode(code string) ([]byte, error) {
	text, ok := strings.CutPrefix(stabletext.ToLower(strings.Join(strings.Fields(code), "")), recoveryPrefix)
	secret, err := base32.StdEncoding.DecodeString(stabletext.ToUpper(strings.ReplaceAll(text, "-", "")))
	if !ok || err != nil || len(secret) != RecoverySecretSize {
		return nil, fmt.Errorf("malformed recovery code: expected %s and four groups of eight letters and digits, as "+
			"printed by `drover operator recovery-code`: %w", recoveryPrefix, ErrInvalid)
	}
	return secret, nil
}

// ensureRecovery derives the recovery secret from the cluster's first key, so that every backup can include the keys.
// The derivation labels must not change.
func (t *tx) ensureRecovery(key []byte) {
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

// TurnRecoveryCode rotates the secret that encrypts future backups.
type TurnRecoveryCode struct {
	RequestID string
	Secret    []byte
	Time      int64
}

func (c TurnRecoveryCode) info() commandInfo {
	return commandInfo{kind: "TurnRecoveryCode", level: 3, at: c.Time, request: c.RequestID,
		object: "the recovery code"}
}

func (c TurnRecoveryCode) apply(t *tx) (any, error) {
	if len(c.Secret) != RecoverySecretSize {
		return nil, fmt.Errorf("rotate the recovery code: %w", ErrInvalid)
	}
	t.ensureRecovery(c.Secret)
	row := t.next.recovery()
	row.Secret = c.Secret
	tableOf[Recovery](t.next).put(t, &row)
	if ring := t.next.Keyring(); ring != nil {
		t.putKeyring(*ring) // makes the servers fetch their keys again, including the code
	}
	return Done{Index: t.index}, nil
}

// copyTrustTables replaces the key, membership and ACL tables with those of another snapshot.
func (s *Snapshot) copyTrustTables(from *Snapshot) {
	for i, t := range from.tables {
		if t.info().backup == backupEncrypted {
			s.tables[i] = t.clone()
			t.visitStamps(func(index uint64, _ ...int64) { s.index = max(s.index, index) })
		}
	}
}

// encryptTrustTables replaces the key, membership and ACL tables of a clone with their ciphertext. The nonce is derived
// from the plaintext, so two backups of the same state are identical.
func (s *Snapshot) encryptTrustTables() error {
	own, inner := s.recovery(), newSnapshot()
	inner.meta.Level = s.meta.Level
	inner.copyTrustTables(s)
	s.copyTrustTables(newSnapshot())
	if own.Secret == nil {
		return nil
	}
	var plaintext bytes.Buffer
	aead, err := recoveryCipher(own.Secret)
	if err := errors.Join(err, inner.Save(&plaintext)); err != nil {
		return fmt.Errorf("encrypt the cluster's keys: %w", err)
	}
	nonce := derive(derive(own.Secret, "nonce"), plaintext.String())[:aead.NonceSize()]
	all := tableOf[Recovery](s)
	for part := range slices.Chunk(aead.Seal(slices.Clone(nonce), nonce, plaintext.Bytes(), nil), encryptedPartBytes) {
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

// HasSealedKeys reports whether a backup contains encrypted keys that a recovery code can decrypt.
func (s *Snapshot) HasSealedKeys() bool { return s.recovery().Sealed != nil }

// Unsealed returns the backup with its keys, members and ACLs decrypted.
func (s *Snapshot) Unsealed(code string) (*Snapshot, error) {
	secret, err := parseRecoveryCode(code)
	if err != nil {
		return nil, err
	}
	aead, err := recoveryCipher(secret)
	if err != nil {
		return nil, err
	}
	var ciphertext []byte
	for r := range tableOf[Recovery](s).all() {
		ciphertext = append(ciphertext, r.Sealed...)
	}
	if len(ciphertext) < aead.NonceSize() {
		return nil, fmt.Errorf("the snapshot has no keys: restore it without a recovery code: %w", ErrInvalid)
	}
	plaintext, err := aead.Open(nil, ciphertext[:aead.NonceSize()], ciphertext[aead.NonceSize():], nil)
	if err != nil {
		return nil, ErrRecoveryCode
	}
	inner, err := readSnapshot(bytes.NewReader(plaintext))
	if err != nil {
		return nil, err
	}
	c := s.clone()
	c.copyTrustTables(inner)
	return c, nil
}

// Inherit adds data from a decrypted backup to the result of Adopt: the data keys of its variables and, for a newly
// created cluster without tokens, its policies, roles, tokens and issuers. Restoring a cluster's own backup never
// brings back revoked permissions.
func (s *Snapshot) Inherit(backup *Snapshot) {
	if s.Keyring() == nil && backup.Keyring() != nil && s.meta.ClusterID == backup.meta.ClusterID {
		s.copyTrustTables(backup) // only the logs were lost; the agents still have their certificates
		return
	}
	newest := s.NewestDataKey()
	for k := range tableOf[DataKey](backup).all() {
		if s.DataKey(k.ID) == nil {
			key := *k
			key.SigningKey = nil // whoever trusts the tokens of the other cluster must not accept those of this one
			tableOf[DataKey](s).insert(&key)
		}
	}
	if newest != nil && newest != s.NewestDataKey() { // the other cluster must not be able to decrypt future variables
		own := *newest
		own.CreateIndex, own.ModifyIndex = s.index+1, s.index+1
		tableOf[DataKey](s).insert(&own)
		s.index++
	}
	if s.recovery().Origin != backup.recovery().Origin && tableOf[ACLToken](s).count() == 0 {
		inherit[ACLPolicy](s, backup, PolicyAnonymous) // a backup must not enable anonymous access
		inherit[ACLRole](s, backup)
		inherit[ACLToken](s, backup)
		inherit[SSOIssuer](s, backup)
		s.keepEndDates(backup)
	}
	inherit[Recovery](s, backup)
}

// inherit copies the rows of type R that s lacks, except those with the given keys.
func inherit[R any](s, from *Snapshot, except ...string) {
	t := tableOf[R](s)
	for row := range tableOf[R](from).all() {
		if key := t.key(row); t.get(key) == nil && !slices.Contains(except, key) {
			t.insert(row)
		}
	}
}

// maxRestoreGap limits how far the clock of a restoring machine advances cluster time, which cannot be taken back. The
// rest of the backup's age counts as an outage.
const maxRestoreGap = time.Hour

// Refounded returns a decrypted backup as the start of a new history of its cluster, with one server, which may be new.
// date is the wall-clock time; tokens and invitations that have expired since the backup stay expired.
func (s *Snapshot) Refounded(server TrustedNode, epoch string, generation uint64, date int64) *Snapshot {
	c := s.clone()
	gap := max(0, date-s.Date(s.meta.LatestTime))
	if s.meta.Level >= feature.DateChanges && gap > int64(maxRestoreGap) {
		gap = int64(maxRestoreGap)
		now := s.meta.LatestTime + gap // requests may arrive before a leader has accepted the date
		c.meta.Dates = c.meta.Dates.with(clockOffset{From: now, Ahead: time.Duration(date - now)})
		c.keepEndDates(s) // a token may have been renewed after that time
	}
	c.meta.LatestTime += gap
	for _, j := range s.withoutDueSlots(date) {
		jobRows(c).insert(j)
	}

	server.Time = c.meta.LatestTime
	server.CreateIndex = c.index
	server.ModifyIndex = c.index
	tableOf[TrustedNode](c).insert(&server)
	c.pauseBackups()
	c.pauseStackSources()
	c.restartGracePeriods()

	c = c.Recovered(epoch, generation)
	c.meta.LostNodesDeclared = s.meta.LostNodesDeclared // by WithRestores
	return c
}
