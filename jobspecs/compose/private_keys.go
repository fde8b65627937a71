package compose

import (
	"path/filepath"
	"regexp"
	"sync"

	"github.com/drover-io/drover/state"
)

// privateKey matches the private keys of PEM, OpenSSH and PGP, PuTTY, age, WireGuard, Traefik and JSON Web Keys.
var privateKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*(PRIVATE KEY|Static key)|PuTTY-User-Key-File-|AGE-SECRET-KEY-1|` +
		`(?i:private_?key)"?\s*[:=]\s*"?[\w+/-]{42}|"Key":\s*"LS0tLS1CRUdJT|"d":\s*"[\w-]{42}`)
})

func hasPrivateKey(text string) bool { return privateKey().MatchString(text) }

func fitsVariable(text string) bool { return len(contentItem)+len(text) <= state.MaxVariableBytes }

// belongsInVolume reports whether a text file must stay out of the job and of its variables. Traefik's acme.json is
// data, of which a checkout has an empty or outdated copy. Only its name counts, so that all checkouts yield one job.
func (c *converter) belongsInVolume(name, text string) bool {
	isStore, _ := filepath.Match("acme*.json", filepath.Base(name)) // the pattern is valid
	tooLarge := !fitsVariable(text) && hasPrivateKey(text)
	if !c.in.Apply || (!isStore && !tooLarge) {
		return false
	}

	for _, s := range c.project.Services {
		if s.Deploy == nil || s.Deploy.Mode != "global" {
			return true
		}
	}
	return false // the volumes of a system job get no files
}

// findPrivateKeys sets withKey for the files of a service.
func (c *converter) findPrivateKeys(files []embeddedFile) {
	hasKey := false
	for _, f := range files {
		for i, source := range f.sources {
			hasKey = hasKey || (c.in.Apply && hasPrivateKey(f.texts[i]) && !c.isSecretFile(source))
		}
	}

	for i := range files {
		files[i].withKey = hasKey && len(files[i].sources) > 0
	}
}

// isStoredKey reports whether one of the file's texts is stored because it has a private key. Like the certificate
// beside it, the key is part of the job's version, so both change together.
func (f embeddedFile) isStoredKey(text string) bool { return f.withKey && hasPrivateKey(text) }
