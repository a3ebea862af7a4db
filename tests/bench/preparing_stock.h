/* preparing_stock: the service of examples/stock.c on libtx_participant.h, as the resource "preparing". */
#ifndef ASSENT_BENCH_PREPARING_STOCK_H
#define ASSENT_BENCH_PREPARING_STOCK_H

/* argv: name, the address to listen on, the key file. */
int preparing_stock_main(int argc, char **argv);

#endif
