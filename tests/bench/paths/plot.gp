# Each path's throughput against its baseline, as bars. A line of $paths has the label, 1 for Assent or else 0, and the
# ratios at a distance and on saturated cores. A heading has the ratios 0, and a last column that names the baseline.

n = |$paths|
stats $paths using 3:4 nooutput
most = STATS_max_x > STATS_max_y ? STATS_max_x : STATS_max_y

set terminal svg size 900,(100 + 20 * n) dynamic enhanced font "Helvetica,Arial,sans-serif,13" background "#ffffff"
set border 1 linecolor rgb "#555555"
set xtics 0.5 nomirror out scale 0.5,0.3
set mxtics 2
set ytics scale 0 ()
set for [i=1:n] ytics add (word($paths[i], 1) i - 1)
set grid xtics mxtics linetype 1 linecolor rgb "#e2e2e2", linetype 1 linecolor rgb "#e2e2e2"
set xrange [0:(most > 1 ? most : 1) * 1.05]
set yrange [n - 0.3:-0.5]
set xlabel "throughput : baseline (higher is better)"
set style fill solid noborder
unset key

set multiplot
do for [k=0:1] {
    set title (k == 0 ? "{/:Bold distance, 1 client}" : "{/:Bold saturated, 32 clients}") offset 0,-0.7
    set lmargin at screen 0.23 + 0.39 * k
    set rmargin at screen 0.59 + 0.39 * k
    plot $paths using (0):0:(0):3+k:($0 - 0.35):($0 + 0.35):($2 > 0 ? 0x0072b2 : 0xa0a0a0) with boxxyerror fillcolor rgb variable, \
         $paths using (strcol(5) eq "" ? 1 : NaN):($0 - 0.5):(0):(1) with vectors nohead dashtype 2 linecolor rgb "#222222", \
         $paths using (0):0:5 with labels left offset 0.3,0 textcolor rgb "#444444" noenhanced
    unset ytics
}
unset multiplot
