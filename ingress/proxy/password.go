package proxy

import (
	"crypto/sha1"
	"crypto/subtle"
	"encoding/base64"
	"strconv"
	"strings"
	"time"

	"github.com/GehirnInc/crypt"
	"github.com/GehirnInc/crypt/apr1_crypt"
	"github.com/GehirnInc/crypt/sha256_crypt"
	"github.com/GehirnInc/crypt/sha512_crypt"
	"golang.org/x/crypto/bcrypt"
)

const (
	// maxCryptPassword is the longest password that htpasswd and openssl hash. The time that SHA-crypt takes grows with
	// the square of the length.
	maxCryptPassword = 256

	// Approximate times of one round of each algorithm.
	bcryptRound = 60 * time.Microsecond
	cryptRound  = 500 * time.Nanosecond

	apr1Rounds = 1000
)

// passwordHash is a hash in one of the formats that htpasswd writes.
type passwordHash struct {
	class  hashClass
	verify func(password string) bool
}

// hashClass is the same for hashes that take the same time to verify.
type hashClass struct {
	algorithm string
	cost      time.Duration // estimated
}

// parseHash parses an htpasswd hash. It returns false if the format is unknown.
func parseHash(hash string) (passwordHash, bool) {
	switch {
	case strings.HasPrefix(hash, "$2"):
		cost, err := bcrypt.Cost([]byte(hash))
		return passwordHash{hashClass{"bcrypt", bcryptRound << cost}, func(p string) bool {
			return bcrypt.CompareHashAndPassword([]byte(hash), []byte(p)) == nil
		}}, err == nil
	case strings.HasPrefix(hash, "{SHA}"):
		return passwordHash{hashClass{"sha1", 0}, func(p string) bool {
			sum := sha1.Sum([]byte(p))
			return subtle.ConstantTimeCompare([]byte(base64.StdEncoding.EncodeToString(sum[:])), []byte(hash[5:])) == 1
		}}, true
	case strings.HasPrefix(hash, apr1_crypt.MagicPrefix):
		return cryptHash(apr1_crypt.New(), apr1_crypt.MagicPrefix, hash, apr1Rounds)
	case strings.HasPrefix(hash, sha256_crypt.MagicPrefix):
		return cryptHash(sha256_crypt.New(), sha256_crypt.MagicPrefix, hash, sha256_crypt.RoundsDefault)
	case strings.HasPrefix(hash, sha512_crypt.MagicPrefix):
		return cryptHash(sha512_crypt.New(), sha512_crypt.MagicPrefix, hash, sha512_crypt.RoundsDefault)
	}
	return passwordHash{}, false
}

func cryptHash(c crypt.Crypter, prefix, hash string, rounds uint64) (passwordHash, bool) {
	if rest, ok := strings.CutPrefix(hash, prefix+"rounds="); ok {
		text, _, _ := strings.Cut(rest, "$")
		var err error
		if rounds, err = strconv.ParseUint(text, 10, 32); err != nil {
			return passwordHash{}, false
		}
	}
	return passwordHash{hashClass{prefix, cryptRound * time.Duration(rounds)}, func(p string) bool {
		return len(p) <= maxCryptPassword && c.Verify(hash, []byte(p)) == nil
	}}, true
}
