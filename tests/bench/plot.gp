# Throughput and latency against clients, side by side. `dir` has a file for each of `modes`; see plot.

set terminal svg size 1080,400 dynamic enhanced font "Helvetica,Arial,sans-serif,13" background "#ffffff" linewidth 1.3
set encoding utf8

# Modes without atomicity are grey, and other programs are black. The palette suits colour-blind readers.
color(m) = m eq "floor" ? 0x777777 : m eq "plain" ? 0xb0b0b0 : m eq "journal" ? 0x8c6d31 : m eq "direct" ? 0x0072b2 : m eq "logged" ? 0x009e73 : \
           m eq "parallel" ? 0xd55e00 : m eq "remote" ? 0xcc79a7 : m eq "clear" ? 0x56b4e9 : m eq "step" ? 0xe69f00 : \
           m eq "eager" ? 0x332288 : 0x000000
point(m) = m eq "floor" ? 4 : m eq "plain" ? 6 : m eq "journal" ? 10 : m eq "direct" ? 5 : m eq "logged" ? 7 : m eq "parallel" ? 9 : \
           m eq "remote" ? 11 : m eq "clear" ? 13 : m eq "step" ? 12 : m eq "eager" ? 14 : 8
mode(i) = word(modes, i)
n = words(modes)

set border 3 linecolor rgb "#555555" linewidth 0.8
set tics nomirror out scale 0.5 textcolor rgb "#222222"
set mxtics 1
set grid ytics linecolor rgb "#e2e2e2" linetype 1 linewidth 0.7
set logscale x 2
set xtics (1, 2, 4, 8, 16, 32, 64, 128, 256)
set xrange [0.9:*]
set xlabel "clients" offset 0,0.4

left(i) = 0.055 + (i - 1) * 0.3225
set multiplot
set tmargin at screen 0.9
set bmargin at screen 0.25

set title "Throughput, transactions/s"
set yrange [0:*]
set format y "%.0f"
unset key
set lmargin at screen left(1)
set rmargin at screen left(1) + 0.28
plot for [i=1:n] dir."/".mode(i) using 1:2 with linespoints linecolor rgb color(mode(i)) \
    pointtype point(mode(i)) pointsize 0.6

set logscale y 10
set yrange [*:*]
set ytics (0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000)
set format y "%g"
do for [k=2:3] {
    set title k == 2 ? "Latency, median, ms" : "Latency, 99th percentile, ms"
    set lmargin at screen left(k)
    set rmargin at screen left(k) + 0.28
    plot for [i=1:n] dir."/".mode(i) using 1:k+1 with linespoints linecolor rgb color(mode(i)) \
        pointtype point(mode(i)) pointsize 0.6
}

# A legend cannot be wider than its plot, so it gets a full-width plot of its own.
unset title; unset border; unset tics; unset xlabel; unset grid; unset logscale
set lmargin at screen 0.02
set rmargin at screen 0.98
set tmargin at screen 0.12
set bmargin at screen 0.02
set xrange [0:1]
set yrange [0:1]
set key center center horizontal maxrows 1 samplen 2 width 2
plot for [i=1:n] NaN with linespoints linecolor rgb color(mode(i)) pointtype point(mode(i)) pointsize 0.6 title mode(i)

unset multiplot
