package preset

import "strconv"

// eachPacket calls visit with each of git's pkt-lines before the first flush packet (gitprotocol-common). It reports
// whether it has reached that packet.
func eachPacket(stream []byte, visit func(line []byte)) (flushed bool) {
	const prefix = 4 // the line's length in hex, which includes these digits
	for len(stream) >= prefix {
		length, err := strconv.ParseUint(string(stream[:prefix]), 16, 16)
		if err == nil && length == 0 {
			return true
		}
		if err != nil || length < prefix || int(length) > len(stream) {
			return false
		}
		visit(stream[prefix:length])
		stream = stream[length:]
	}
	return false
}
