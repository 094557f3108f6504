# steady.py for Cache::Memcached::Fast.
use strict;
use warnings;

use Cache::Memcached::Fast;
use IO::Select;

$| = 1;
my (undef, @addresses) = @ARGV;
my $cache = Cache::Memcached::Fast->new({ servers => \@addresses });
my ($prefix, $cycle) = ("steady:$$:", 0);
print "FAILED set\n" unless $cache->set("${prefix}0", 'value');
until (IO::Select->new(\*STDIN)->can_read(0.05)) {
    my $old = $prefix . $cycle++;
    print "FAILED miss\n" unless ($cache->get($old) // '') eq 'value';
    print "FAILED set\n" unless $cache->set("$prefix$cycle", 'value');
    print "FAILED delete\n" unless $cache->delete($old);
    print "FAILED readable after its delete\n" if defined $cache->get($old);
    print "ready\n";
}
print "cycles $cycle\n";
