package forge

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"
)

// Headers that authenticate a webhook.
const (
	HeaderSignature = "X-Hub-Signature-256" // GitHub, Gitea and Forgejo: an HMAC of the body
	HeaderToken     = "X-Gitlab-Token"      // GitLab: the secret
)

// Verify reports whether the sender of a webhook knows secret. It reads body only to check a well-formed signature,
// and does not keep it in memory. The error is that of reading.
func Verify(h http.Header, body io.Reader, secret string) (bool, error) {
	if secret == "" {
		return false, nil
	}
	if token := h.Get(HeaderToken); token != "" {
		got, want := sha256.Sum256([]byte(token)), sha256.Sum256([]byte(secret)) // hides the length too
		return hmac.Equal(got[:], want[:]), nil
	}

	digits, ok := strings.CutPrefix(h.Get(HeaderSignature), "sha256=")
	signature, err := hex.DecodeString(digits)
	if !ok || err != nil || len(signature) != sha256.Size {
		return false, nil
	}

	mac := hmac.New(sha256.New, []byte(secret))
	if _, err := io.Copy(mac, body); err != nil {
		return false, err
	}
	return hmac.Equal(signature, mac.Sum(nil)), nil
}
