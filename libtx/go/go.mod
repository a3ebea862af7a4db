module assent

go 1.27
