package sops

import (
	"fmt"
	"strings"
)

const metadataPrefix = "sops_"

// decryptDotenv decrypts the dotenv format, in which a line is a comment or NAME=value, and quotes mean nothing.
func (k *Keys) decryptDotenv(text string) ([]byte, error) {
	// SOPS writes LF. A carriage return in another line is part of a value, unless a checkout has converted them all.
	if strings.Count(text, "\r\n") == strings.Count(text, "\n") {
		text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	lines := strings.Split(text, "\n")

	d, err := k.newDecrypter(dotenvMetadataOf(lines))
	if err != nil {
		return nil, err
	}

	var out []byte
	for i, line := range lines {
		name, value, found := strings.Cut(line, "=")
		value = unescape(value)

		switch {
		case line == "" || strings.HasPrefix(line, metadataPrefix):
			continue
		case line[0] == '#':
			line = d.comment(nil, line)
		case !found:
			return nil, fmt.Errorf("line %d is neither a comment nor NAME=value; %s", i+1, restoreAdvice)
		case d.isEncrypted([]string{name}, value):
			plain, kind, err := d.decrypt([]string{name}, value, i+1)
			if err != nil {
				return nil, err
			}
			if kind == "comment" { // the MAC does not cover it
				return nil, errDamaged
			}
			line = name + "=" + strings.ReplaceAll(plain, "\n", `\n`)
		default:
			d.addPlain(value)
		}
		out = append(out, line+"\n"...)
	}

	if err := d.verify(); err != nil {
		return nil, err
	}
	return out, nil
}

func unescape(value string) string { return strings.ReplaceAll(value, `\n`, "\n") }

// dotenvMetadataOf reads the metadata, whose names are paths such as sops_age__list_0__map_enc.
func dotenvMetadataOf(lines []string) metadata {
	flat := map[string]string{}
	var groups []any
	for _, line := range lines {
		if rest, ok := strings.CutPrefix(line, metadataPrefix); ok {
			name, value, _ := strings.Cut(rest, "=")
			flat[name] = unescape(value)
		}
		if strings.HasPrefix(line, metadataPrefix+"key_groups__") {
			groups = append(groups, line)
		}
	}

	m := metadata{
		KeyGroups: groups, LastModified: flat["lastmodified"], MAC: flat["mac"],
		MACOnlyEncrypted:  flat["mac_only_encrypted"] == "true",
		UnencryptedSuffix: flat["unencrypted_suffix"], EncryptedSuffix: flat["encrypted_suffix"],
		UnencryptedRegex: flat["unencrypted_regex"], EncryptedRegex: flat["encrypted_regex"],
		UnencryptedCommentRegex: flat["unencrypted_comment_regex"],
		EncryptedCommentRegex:   flat["encrypted_comment_regex"],
	}
	for {
		prefix := fmt.Sprintf("age__list_%d__map_", len(m.Age))
		if flat[prefix+"enc"] == "" {
			return m
		}
		m.Age = append(m.Age, recipient{Recipient: flat[prefix+"recipient"], Enc: flat[prefix+"enc"]})
	}
}
