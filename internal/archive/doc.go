// Package archive reads tar archives and compressed files, and verifies that they are complete and intact.
//
// archive/tar accepts an archive that is truncated between two entries, and stops before the checksum at the end of a
// compressed stream. The readers of this package return io.EOF only after they have verified both, so callers must not
// use what they have extracted until then.
//
// Walk and Extractor unpack an archive below an os.Root. The rules for symbolic links and owners are up to each caller.
package archive
