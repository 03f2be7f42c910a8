//go:build e2e

package main

import (
	"cmp"
	"fmt"
	"html"
	"slices"
	"strings"
)

// The layout of the chart, in pixels.
const (
	chartWidth = 760
	chartTop   = 44
	barsLeft   = 420
	barsWidth  = 280
	rowHeight  = 26
)

// chart draws twgd's ratios to its peers as SVG, the highest first.
func (r *report) chart() string {
	leads := slices.DeleteFunc(slices.Clone(r.Figures), func(f figure) bool { return f.Peer == "" })
	slices.SortStableFunc(leads, func(a, b figure) int { return cmp.Compare(b.Median, a.Median) })
	most := 1.0
	for _, f := range leads {
		most = max(most, f.Median)
	}
	bottom := chartTop + rowHeight*len(leads)
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="13" fill="#1f2328">
<rect width="100%%" height="100%%" fill="#fff"/>
<text x="12" y="24" font-weight="bold">Records per CPU-second: twgd relative to each peer</text>
`, chartWidth, bottom+28)
	for i, f := range leads {
		y, width, color := chartTop+rowHeight*i, barsWidth*f.Median/most, "#0969da"
		if f.Median < 1 {
			color = "#8c959f"
		}
		fmt.Fprintf(&b, `<text x="12" y="%[1]d">%[2]s</text><text x="%[3]d" y="%[1]d" text-anchor="end">%[4]s</text>`,
			y+14, html.EscapeString(f.Workload), barsLeft-10, html.EscapeString(f.Peer))
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.0f" height="18" fill="%s"/><text x="%.0f" y="%d">%.1f ×</text>`+"\n",
			barsLeft, y, width, color, barsLeft+max(width, barsWidth/most)+6, y+14, f.Median)
	}
	fmt.Fprintf(&b, `<path d="M%.0[1]f %[2]dV%[3]d" stroke="#1f2328" stroke-dasharray="3"/><text x="%.0[1]f" y="%[4]d" text-anchor="middle">equal</text>
</svg>
`, barsLeft+barsWidth/most, chartTop-4, bottom, bottom+16)
	return b.String()
}
