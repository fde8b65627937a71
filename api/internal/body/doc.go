// Package body reads JSON request bodies within a memory budget that all listeners of an agent share.
//
// A request reserves memory twice: for its bytes before they arrive, and for its values before they are decoded. A slow
// sender therefore holds only the smaller amount.
package body
