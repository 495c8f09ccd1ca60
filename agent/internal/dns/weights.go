package dns

import "math"

// weightStep is the SRV weight that corresponds to a server weight of 1 in HAProxy, which divides
// SRV weights by 256.
const weightStep = 256

// A weightScale converts the instance weights in one answer to SRV weights. It uses the smallest
// values whose ratios survive HAProxy's division by weightStep. Larger values cost memory, because
// nginx's consistent hash keeps 160 points for each unit of weight.
type weightScale struct {
	divisor int // greatest common divisor of the instances' weights
	step    int // weightStep, or less if the largest weight would not fit into 16 bits
}

func newWeightScale(live []Target) weightScale {
	divisor := 0
	largest := 0
	for _, t := range live {
		divisor = gcd(divisor, t.boundedWeight())
		largest = max(largest, t.boundedWeight())
	}
	if divisor == 0 {
		return weightScale{divisor: 1, step: weightStep}
	}
	maxStep := math.MaxUint16 / (largest / divisor)
	return weightScale{divisor: divisor, step: min(weightStep, maxStep)}
}

// weight returns the SRV weight of t. It is never 0, which would send t almost no requests.
func (s weightScale) weight(t Target) uint16 { return uint16(t.boundedWeight() / s.divisor * s.step) }

func (t Target) boundedWeight() int { return min(max(t.Weight, 1), math.MaxUint16) }

func gcd(a, b int) int {
	if b == 0 {
		return a
	}
	return gcd(b, a%b)
}
