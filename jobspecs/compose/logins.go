package compose

import "regexp"

// A route's basicauth label has hashes of passwords, and the proxy reads them from the job. A variable that holds them
// is therefore no secret, whatever its name. Readers of the job still need read-passwords to see the label.

var (
	loginLabel   = regexp.MustCompile(`(?i)\.basicauth\.users["']?\s*[=:]\s*["']?\$\{?(\w+)`)
	hashedLogins = regexp.MustCompile(`^([^:,\s]+:(\$(2[abxy]?|apr1|5|6)\$|\{SHA\})[^,\s]+[,\s]*)+$`)
)

// loginVariables returns the names of the variables that the files insert as the users of a basicauth label.
func (in Input) loginVariables() map[string]bool {
	names := map[string]bool{}
	for _, f := range in.Files {
		for _, m := range loginLabel.FindAllSubmatch(f.Text, -1) {
			names[string(m[1])] = true
		}
	}
	return names
}
