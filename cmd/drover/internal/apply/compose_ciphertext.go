package apply

import (
	"encoding/json"
	"errors"
	"strings"
)

// sopsMAC is a variable that an encrypted env file has only as long as it is not decrypted.
const sopsMAC = "sops_mac"

// checkUndecrypted refuses an apply that gives a project new ciphertext from an env file. That is what a colleague
// or a pipeline without the key would do.
func (o *applyOptions) checkUndecrypted(secrets secretChanges) error {
	if o.project == nil || len(o.project.Undecrypted) == 0 {
		return nil
	}

	stored, _ := json.Marshal(o.storedProject) // cannot fail for a job
	next, _ := json.Marshal(o.projectJob)

	// The stored values may be unreadable, so all that change count as new. So do those that the job does not read yet.
	var changes secretChanges
	for _, s := range secrets {
		if !strings.Contains(string(stored), `"`+s.path+`\"`) {
			s = &secretChange{after: s.after}
		}
		changes = append(changes, s)
	}
	for _, v := range o.versioned {
		if v.earlier != nil {
			changes = append(changes, v.earlier)
		} else {
			changes = append(changes, &secretChange{after: v.items})
		}
	}

	var written []string
	for _, s := range changes {
		added, changed, _ := s.differences()
		for _, name := range append(added, changed...) {
			isWholeFile := strings.Contains(s.after[name], sopsMAC+"=")
			if !isWholeFile && !hasKey(s.before, sopsMAC) {
				written = append(written, s.after[name])
			}
		}
	}

	values := strings.Join(written, "\n")
	for _, value := range o.project.Undecrypted {
		isNewInJob := strings.Contains(string(next), value) && !strings.Contains(string(stored), value)
		if isNewInJob || strings.Contains(values, value) {
			return errors.New("nothing was applied because an env file is not decrypted, and services would get " +
				"ciphertext instead of its values\n  Set SOPS_AGE_KEY or SOPS_AGE_KEY_FILE to a key of the file")
		}
	}
	return nil
}
