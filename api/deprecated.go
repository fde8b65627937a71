package api

// Kinds of metrics.
//
// Deprecated: Use the constants of the same names in package api/server.
const (
	KindCounter   = "counter"
	KindGauge     = "gauge"
	KindHistogram = "histogram"
)

// Roles that serve a metric.
//
// Deprecated: Use the constants of the same names in package api/server.
const (
	OnAgent  = "agent"
	OnServer = "server"
	OnClient = "client"
)
