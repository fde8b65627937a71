package sops

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"regexp"
	"slices"
	"strings"
)

const (
	nonceBytes      = 32
	maxRecipients   = 100
	maxPatternBytes = 1024

	restoreAdvice = "restore the file, and change it only with `sops edit`"
)

// ciphertext matches an encrypted value. Its groups are the data, the nonce, the tag and the type.
var ciphertext = regexp.MustCompile(`ENC\[AES256_GCM,data:([\w+/=]*),iv:([\w+/=]{44}),tag:([\w+/=]{24}),type:(\w+)\]`)

var (
	errNoMetadata = errors.New("the file has encrypted values, but its SOPS metadata is missing or incomplete; " +
		restoreAdvice)
	errDamaged = errors.New("the file does not match its MAC, so a line was added, removed, moved or changed; " +
		restoreAdvice)
)

type recipient struct{ Recipient, Enc string }

// metadata is what decrypting needs from the key "sops" of a file.
type metadata struct {
	Age          []recipient
	KeyGroups    []any `yaml:"key_groups"`
	LastModified string
	MAC          string

	MACOnlyEncrypted bool `yaml:"mac_only_encrypted"`

	// At most one of these selects the values that are encrypted.
	UnencryptedSuffix       string `yaml:"unencrypted_suffix"`
	EncryptedSuffix         string `yaml:"encrypted_suffix"`
	UnencryptedRegex        string `yaml:"unencrypted_regex"`
	EncryptedRegex          string `yaml:"encrypted_regex"`
	UnencryptedCommentRegex string `yaml:"unencrypted_comment_regex"`
	EncryptedCommentRegex   string `yaml:"encrypted_comment_regex"`
}

// keyPattern returns the pattern for the keys whose values are the exception, and whether those are encrypted.
func (m *metadata) keyPattern() (pattern string, encrypts bool) {
	switch {
	case m.EncryptedRegex != "":
		return m.EncryptedRegex, true
	case m.UnencryptedRegex != "":
		return m.UnencryptedRegex, false
	case m.EncryptedSuffix != "":
		return regexp.QuoteMeta(m.EncryptedSuffix) + "$", true
	case m.UnencryptedSuffix != "":
		return regexp.QuoteMeta(m.UnencryptedSuffix) + "$", false
	}
	return "_unencrypted$", false
}

// decrypter decrypts the values of one file. It must see all of them in order.
type decrypter struct {
	meta     metadata
	aead     cipher.AEAD
	mac      hash.Hash
	keys     *regexp.Regexp // see metadata.keyPattern
	encrypts bool
}

func (k *Keys) newDecrypter(meta metadata) (*decrypter, error) {
	pattern, encrypts := meta.keyPattern()
	switch {
	case meta.MAC == "" || meta.LastModified == "":
		return nil, noKeyError{errNoMetadata}
	case len(meta.KeyGroups) > 0:
		return nil, noKeyError{errors.New("the key groups of SOPS are not supported; list all age recipients in " +
			"one group")}
	case len(meta.Age) == 0:
		return nil, noKeyError{errors.New("the file has no age recipient, and PGP, KMS and Vault keys are not " +
			"supported; " + k.advice)}
	case len(meta.Age) > maxRecipients:
		return nil, fmt.Errorf("the file has more than %d age recipients", maxRecipients)
	case len(pattern) > maxPatternBytes:
		return nil, fmt.Errorf("the suffix or regex in the SOPS metadata is longer than %d bytes", maxPatternBytes)
	}

	keys, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("the regex in the SOPS metadata is invalid: %w", err)
	}
	key, err := k.dataKey(meta.Age)
	if err != nil {
		return nil, err
	}
	block, _ := aes.NewCipher(key) // its length is valid
	aead, err := cipher.NewGCMWithNonceSize(block, nonceBytes)
	if err != nil {
		return nil, err
	}

	d := &decrypter{meta: meta, aead: aead, mac: sha512.New(), keys: keys, encrypts: encrypts}
	if meta.MACOnlyEncrypted { // SOPS starts with this hash, so that the setting cannot be added afterward
		prefix := sha256.Sum256([]byte("sops"))
		d.mac.Write(prefix[:])
	}
	return d, nil
}

// isEncrypted reports whether the value below a path of keys has to be encrypted.
func (d *decrypter) isEncrypted(path []string, value string) bool {
	// Where comments select the values, their form has to tell. The MAC covers them in both cases.
	if d.meta.EncryptedCommentRegex+d.meta.UnencryptedCommentRegex != "" {
		return strings.HasPrefix(value, "ENC[") && ciphertext.MatchString(value)
	}
	return slices.ContainsFunc(path, d.keys.MatchString) == d.encrypts
}

// open decrypts a value. kind is its type in SOPS, such as "str" or "comment".
func (d *decrypter) open(value, additionalData string) (plain, kind string, ok bool) {
	m := ciphertext.FindStringSubmatch(value)
	if m == nil || m[0] != value {
		return "", "str", value == "" // SOPS leaves empty strings as they are
	}

	data, dataErr := base64.StdEncoding.DecodeString(m[1])
	nonce, nonceErr := base64.StdEncoding.DecodeString(m[2])
	tag, tagErr := base64.StdEncoding.DecodeString(m[3])
	if errors.Join(dataErr, nonceErr, tagErr) != nil || len(nonce) != nonceBytes {
		return "", "", false
	}
	opened, err := d.aead.Open(nil, nonce, append(data, tag...), []byte(additionalData))
	return string(opened), m[4], err == nil
}

// decrypt decrypts the value below a path, and adds it to the MAC unless it is a comment.
func (d *decrypter) decrypt(path []string, value string, line int) (plain, kind string, err error) {
	plain, kind, ok := d.open(value, strings.Join(path, ":")+":")
	if !ok {
		return "", "", fmt.Errorf("the value in line %d is not encrypted for its key; %s", line, restoreAdvice)
	}

	if kind != "comment" {
		d.mac.Write([]byte(plain))
	}
	return plain, kind, nil
}

// addPlain adds a value that is not encrypted to the MAC.
func (d *decrypter) addPlain(value string) {
	if !d.meta.MACOnlyEncrypted {
		d.mac.Write([]byte(value))
	}
}

// comment decrypts the comments in a text. They belong to the path of their block, which the parser does not tell
// exactly. The MAC does not cover comments, so one that cannot be decrypted becomes empty.
func (d *decrypter) comment(path []string, text string) string {
	return ciphertext.ReplaceAllStringFunc(text, func(value string) string {
		for n := len(path); n >= 0; n-- {
			if plain, kind, ok := d.open(value, strings.Join(path[:n], ":")+":"); ok && kind == "comment" {
				return strings.ReplaceAll(plain, "\n", " ")
			}
		}
		return ""
	})
}

// verify compares the MAC of the values with that in the metadata.
func (d *decrypter) verify() error {
	stored, _, ok := d.open(d.meta.MAC, d.meta.LastModified)
	if !ok || stored != fmt.Sprintf("%X", d.mac.Sum(nil)) {
		return errDamaged
	}
	return nil
}
