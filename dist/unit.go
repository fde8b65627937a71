package dist

import _ "embed" // for go:embed

//go:embed drover.service
var unit string

//go:embed drover-shutdown.service
var shutdownUnit string

// PackagedExe is the path at which the package installs the binary, and which its units refer to.
const PackagedExe = "/usr/bin/drover"

// Unit returns the contents of drover.service as shipped in the package.
func Unit() string { return unit }

// ShutdownUnit returns the contents of drover-shutdown.service, which stops the tasks at system shutdown.
func ShutdownUnit() string { return shutdownUnit }
