// Package logexport forwards the output of a node's tasks to an OTLP/HTTP receiver.
//
// The log files are the only queue. Each task has a cursor, which advances once the receiver has accepted a line or a
// record that marks its loss. Delivery is therefore at least once, and only one batch is in memory.
//
// The protocol is specified at https://opentelemetry.io/docs/specs/otlp/#otlphttp. It lets a client discard a batch
// after most errors. This package keeps it instead, because a wrong password or path is usually corrected.
package logexport
