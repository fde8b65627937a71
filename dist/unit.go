package dist

import _ "embed" // the units are files

//go:embed drover.service
var unit string

//go:embed drover-shutdown.service
var shutdownUnit string

// PackagedExe is where the package has the binary, as its units say.
const PackagedExe = "/usr/bin/drover"

// Unit is the text of the systemd unit as the package has it.
func Unit() string { return unit }

// ShutdownUnit is the text of drover-shutdown.service, which stops the tasks at a system shutdown.
func ShutdownUnit() string { return shutdownUnit }
