// Package slots records which scheduled times of a periodic job have been processed. A single position is not enough,
// because a wrong clock and its correction move it in both directions.
//
// Values are immutable, and changing how they are computed needs a feature level. Dates are in seconds since the Unix
// epoch.
package slots
