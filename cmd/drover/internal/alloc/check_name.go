package alloc

import "regexp"

// A health check without a name is stored as `service: "api" check`, followed by a number if the service has several
// such checks. The stored name is part of the job and cannot change, so it is translated for display.
var (
	defaultCheckName       = regexp.MustCompile(`^service: "([^"\\]+)" check( \d+)?$`)
	quotedDefaultCheckName = regexp.MustCompile(`([Cc]heck) "service: \\"([^"\\]+)\\" check( \d+)?"`)
)

// checkDisplayName returns the name of a health check for display. A default name becomes "check of service api", and
// any other name is returned unchanged.
func checkDisplayName(name string) string {
	return defaultCheckName.ReplaceAllString(name, "check$2 of service $1")
}

// SimplifyCheckNames rewrites the quoted default check names in a message from the cluster. For example,
// `check "service: \"api\" check" is critical` becomes `check of service api is critical`.
func SimplifyCheckNames(message string) string {
	return quotedDefaultCheckName.ReplaceAllString(message, "$1$3 of service $2")
}
